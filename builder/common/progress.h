/*
 * The progress of a build.
 *
 * A vertex is BuildKit's term for one line of progress: a step, or work such as loading the
 * context. The builder's modules report through the progress_* functions, from any thread. Each
 * protocol provides a sink that renders the reports. Calls to a sink never overlap, and it may
 * block.
 */
#pragma once

#include <pthread.h>

#include "base/err.h"
#include "base/table/table.h"

struct build_vertex {
	unsigned id;                      /* unique within the build, from 1 */
	char *name;                       /* "[build 2/3] COPY . ." */
	int64_t started_ns, completed_ns; /* wall-clock time; 0 until then */
	bool cached;
	char *error; /* why it failed, or NULL; "context canceled" if another failure stopped it */

	/* Set only for the instructions of a classic build. */
	unsigned step, n_steps;  /* its position in the Dockerfile, from 1 */
	const char *instruction; /* as written */
	const char *result;      /* a digest that identifies its result, once it is complete */
};

/* A part of a vertex's work, such as a download. */
struct build_status {
	const char *name;       /* "transferring context:"; identifies it within the vertex */
	int64_t current, total; /* bytes; `total` is 0 if unknown */
	int64_t started_ns;
	bool completed;
};

enum build_log_stream { BUILD_STDOUT = 1, BUILD_STDERR = 2 };

/* A range of lines in the Dockerfile. `first` is 0 if none applies. */
struct build_lines {
	unsigned first, last;
};

struct build_warning {
	const char *message;
	struct build_lines lines;
	const char *filename, *text; /* of the Dockerfile; may be NULL */
};

/* `status` and `warning` may be NULL. */
struct build_sink {
	/* Called when a vertex is announced, starts and completes. */
	void (*vertex)(void *arg, const struct build_vertex *v);
	void (*status)(void *arg, const struct build_vertex *v, const struct build_status *s);
	void (*log)(void *arg, const struct build_vertex *v, enum build_log_stream stream,
		    const void *p, size_t n);
	void (*warning)(void *arg, const struct build_vertex *v, const struct build_warning *w);
	void *arg;
};

struct build_progress {
	struct build_sink sink;
	pthread_mutex_t lock;
	LIST_OF(struct build_vertex *) vertices;
};

void progress_init(struct build_progress *p, const struct build_sink *sink);
void progress_done(struct build_progress *p);

/* Creates a vertex without reporting it. It is valid until progress_done(). */
struct build_vertex *progress_add(struct build_progress *p, const char *fmt, ...)
	__attribute__((format(printf, 2, 3)));
/* Reports a vertex that has not started, so that the client can count it. */
void progress_announce(struct build_progress *p, struct build_vertex *v);
/* Reports that the vertex has started, unless it already has. Returns `v`. */
struct build_vertex *progress_start(struct build_progress *p, struct build_vertex *v);
/* Completes the vertex, with the message in `e` if `status` is negative. Returns `status`. */
int progress_end(struct build_progress *p, struct build_vertex *v, int status, const struct err *e);
/* Completes the vertex as a cache hit. */
void progress_cached(struct build_progress *p, struct build_vertex *v);

/* Reports a status, and sets its `started_ns` if that is 0. */
void progress_status(struct build_progress *p, struct build_vertex *v, struct build_status *s);
/* Reports a status that is complete at once, such as "naming to docker.io/library/app". */
void progress_note(struct build_progress *p, struct build_vertex *v, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
void progress_log(struct build_progress *p, struct build_vertex *v, enum build_log_stream stream,
		  const void *data, size_t n);
void progress_warn(struct build_progress *p, struct build_vertex *v, const struct build_warning *w);
