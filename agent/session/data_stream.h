/*
 * The common part of the agent's data streams (model/wire/data.h).
 *
 * It connects to the requesting manager and presents the ticket. data_logs.c and data_exec.c embed
 * it in their per-stream state.
 */
#pragma once

#include "base/stream/stream.h"
#include "model/wire/data.h"

struct data_streams {
	struct stream_hub *hub;
	struct data_stream *first;
};

struct data_stream {
	struct data_streams *all; /* NULL once its owner has abandoned it */
	struct data_request request;
	struct stream *stream;
	struct data_stream *prev, *next;
};

/* Returns whether the request names a manager and has a ticket that is not in use. */
bool data_stream_is_new(const struct data_streams *all, const struct data_request *r);
/*
 * Connects. `l` must be zeroed, and is the callbacks' argument. On failure no callback is made, and
 * the manager eventually times out.
 */
int data_stream_dial(struct data_streams *all, struct data_stream *l, const struct data_request *r,
		     const struct stream_ops *ops);
/* Sends the ticket. Call it from `open`. Returns false if it had to close the stream. */
bool data_stream_open(struct data_stream *l);
/* Removes the stream from its list. data_stream_done() includes this. */
void data_stream_unlink(struct data_stream *l);
/* Abandons the stream and closes it with the reason. `closed` is still called. */
void data_stream_abandon(struct data_stream *l, const char *reason);
/* Frees the contents, once the stream has closed or if it was never created. */
void data_stream_done(struct data_stream *l);
