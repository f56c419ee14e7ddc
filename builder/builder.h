/*
 * The builder: the interface for the daemon and for the two protocols.
 *
 * A build is blocking work. It runs on threads that the builder keeps track of, so that the daemon
 * can cancel them and wait for them when it stops.
 */
#pragma once

#include "builder/common/job.h"
#include "builder/export/export.h"

struct builder;
struct build;

/* ---- For the daemon ---- */

/* Opens the builder and its cache. `host` must outlive it. See build_cache_limit(). */
int builder_open(const struct build_host *host, int64_t cache_max_bytes, struct builder **ret,
		 struct err *e);
/* Cancels all threads, and makes builder_spawn() fail. This does not block. */
void builder_stop(struct builder *builder);
/* Stops the builder, waits for its threads and frees it. The event loop must keep running. */
void builder_close(struct builder *builder);

/* The builds since the daemon started. */
struct build_counters {
	_Atomic uint64_t started;
	_Atomic uint64_t cancelled, invalid, failed; /* a build counts as at most one of these */
};
const struct build_counters *builder_counters(const struct builder *builder);

struct build_cache *builder_cache(struct builder *builder);
const struct build_host *builder_host(struct builder *builder);
/* Lets a stored result be garbage-collected, in spite of the tags that it got since `since_ns`. */
int builder_image_release(struct builder *builder, const char *id, int64_t since_ns, struct err *e);
/* Sets `ret` to the platform of a stored result, as a pin names it. The caller frees it. */
int builder_image_platform(struct builder *builder, const char *id, char **ret, struct err *e);
/* Appends the platforms for which RUN works here, starting with the host's. */
void builder_platforms(struct strs *ret);

/*
 * Calls `run` on a new thread. `stopping` is set when the builder stops. Returns -EAGAIN beyond
 * LIMIT_BUILD_CLIENTS, or -ESHUTDOWN. This does not block.
 */
int builder_spawn(struct builder *builder, void (*run)(void *arg, struct cancel *stopping),
		  void *arg, struct err *e);

/* ---- One build ---- */

struct build_options {
	struct build_request *request; /* its members are moved */
	const struct build_client *client;
	struct build_sink sink;
	struct cancel *cancel;
};

/* Validates the request. `client` and `cancel` must outlive the build. */
int build_new(struct builder *builder, const struct build_options *options, struct build **ret,
	      struct err *e);
void build_free(struct build *b); /* accepts NULL */

/* Runs the Dockerfile. The result is valid until build_free(). Call this once. */
int build_solve(struct build *b, const struct build_result **ret, struct err *e);
/* Exports the result of build_solve(). See export_result(). */
int build_export(struct build *b, const struct build_exports *exports, struct strmap *ret,
		 struct err *e);

/* Where build_solve() failed. The strings are valid until build_free(). */
struct build_failure {
	const char *filename, *text; /* of the Dockerfile; NULL if it was not loaded */
	struct build_lines lines;
	int exit_code; /* of the RUN step that failed, or 0 */
};
struct build_failure build_failure(const struct build *b);
