/*
 * Progress display for pulls and pushes.
 *
 * The daemon reports progress as JSON lines, which are shown as the docker CLI shows them. On a
 * terminal, each layer has a line that is redrawn in place. Otherwise, status lines are printed and
 * byte counts are skipped.
 */
#pragma once

#include "base/buf.h"
#include "base/table/table.h"
#include "cli/cli.h"

struct transfer {
	FILE *out;        /* NULL to print nothing */
	unsigned columns; /* terminal width; 0 if `out` is not a terminal */
	struct strs ids;  /* IDs of the lines that can be redrawn, top first */
	struct buf line;  /* incomplete input line */
	struct err *e;    /* receives an error that is reported in the stream */
	int rc;
};

/* Initialises `t`. Pass NULL as `out` to print nothing. */
void transfer_init(struct transfer *t, FILE *out, struct err *e);
void transfer_done(struct transfer *t);
/* Consumes the next bytes of the response. This is a sink for `struct http_call`. */
int transfer_take(const void *p, size_t n, void *transfer);

/*
 * POSTs to `path` with the credentials for `server` and displays the progress. An error in the
 * stream fails the call.
 */
int transfer_call(struct cli *c, const char *path, const char *server, FILE *out, struct err *e);
