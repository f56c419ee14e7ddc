/*
 * The common part of the agent's data streams (model/wire/data.h).
 *
 * It connects to the requesting manager and presents the ticket. data_logs.c and data_exec.c embed
 * it in their per-stream state.
 */
#pragma once

#include "base/stream/stream.h"
#include "model/wire/data.h"

struct data_lines {
	struct stream_hub *hub;
	struct data_line *first;
};

struct data_line {
	struct data_lines *all; /* NULL once its owner has abandoned it */
	struct data_request request;
	struct stream *stream;
	struct data_line *prev, *next;
};

/* Returns whether the request names a manager and has a ticket that is not in use. */
bool data_line_is_new(const struct data_lines *all, const struct data_request *r);
/*
 * Connects. `l` must be zeroed, and is the callbacks' argument. On failure no callback is made, and
 * the manager eventually times out.
 */
int data_line_dial(struct data_lines *all, struct data_line *l, const struct data_request *r,
		   const struct stream_ops *ops);
/* Sends the ticket. Call it from `open`. Returns false if it had to close the stream. */
bool data_line_open(struct data_line *l);
/* Abandons the stream and closes it with the reason. `closed` is still called. */
void data_line_leave(struct data_line *l, const char *reason);
/* Frees the contents, once the stream has closed or if it was never created. */
void data_line_done(struct data_line *l);
