/*
 * The agent's end of a data stream, whatever it is for (model/wire/data.h): it dials the manager that
 * asked and shows its ticket. Shared by data_logs.c and data_exec.c, whose calls begin with it.
 */
#pragma once

#include "base/stream/stream.h"
#include "model/wire/data.h"

struct data_lines {
	struct stream_hub *hub;
	struct data_line *first;
};

struct data_line {
	struct data_lines *all; /* NULL: its owner has let go of it */
	struct data_request request;
	struct stream *stream;
	struct data_line *prev, *next;
};

/* Whether a request can be begun: it says whom to dial, and its ticket was not used before. */
bool data_line_is_new(const struct data_lines *all, const struct data_request *r);
/*
 * Dials. Callbacks get `l`, which must be zeroed. -errno: it cannot be dialled, no callback comes,
 * and the manager gives up after a while.
 */
int data_line_dial(struct data_lines *all, struct data_line *l, const struct data_request *r,
		   const struct stream_ops *ops);
/* For `open` to call: shows the ticket. False: the stream is closed. */
bool data_line_open(struct data_line *l);
/* Lets go of it: it closes with the reason, and `closed` still comes. */
void data_line_leave(struct data_line *l, const char *reason);
/* Frees its contents, once its stream has closed or if it never had one. */
void data_line_done(struct data_line *l);
