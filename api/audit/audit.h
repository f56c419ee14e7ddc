/*
 * The API's audit log: recording answered requests, and GET /audit.
 *
 * The leader records writes to the store itself. This module records every other request that
 * belongs in the log, in local files, and replicates those records while the node is a manager.
 */
#pragma once

#include "api/router.h"

struct api_audit;
struct manager;

/* Delivers the stream to its receiver. Only `close` may block. */
struct audit_sink {
	/* Takes the first of the lines, each of which ends with a newline. Returns how many. */
	size_t (*send)(void *arg, const char *lines);
	/*
	 * Reports how many lines were sent or given up since the last call, how many were lost, and
	 * the current failure. Returns false if the remaining lines must be sent again.
	 */
	bool (*poll)(void *arg, uint64_t *ret_settled, uint64_t *ret_dropped,
		     struct err *ret_failure);
	void (*close)(void *arg);
	void *arg; /* NULL if there is no stream */
};

struct api_audit_config {
	uv_loop_t *loop;
	struct api_router *router; /* must outlive the log */
	const char *data_root;
	struct audit_sink sink;
	/* Returns this node's ID, or NULL outside a swarm. */
	const char *(*node)(void *arg);
	void *arg;
};

/* Starts recording the router's requests. Only a stream touches files before the first one. */
struct api_audit *api_audit_new(const struct api_audit_config *config);
/* Records the pending counts and stops. The event loop frees `a`, which may be NULL. */
void api_audit_close(struct api_audit *a);
/* Call with this node's manager once it has started, and with NULL before it closes. */
void api_audit_manager(struct api_audit *a, struct manager *m);

struct audit_stream_status {
	uint64_t waiting, lost; /* records; `lost` counts from the daemon's start */
	const char *problem;    /* why the stream is interrupted, or NULL */
};
/* Returns false if there is no stream. */
bool api_audit_status(struct api_audit *a, struct audit_stream_status *ret);
/* Appends the stream's warnings for GET /info. */
void api_audit_warnings(struct api_audit *a, struct strs *ret);

/* Work that continues after its request was answered. It must end before the log is closed. */
struct audit_work {
	struct api_audit *log; /* may be NULL */
	struct caller caller;
};
void audit_work_init(struct audit_work *w, const struct api_req *r);
/* Any thread may call these two. `object` may be NULL. */
void audit_work_report(const struct audit_work *w, const char *operation, const char *object,
		       int status, const struct strs *changes);
void audit_work_done(struct audit_work *w);

/* Registers GET /audit. */
void api_audit_add(struct api_router *r, struct api_audit *a);
