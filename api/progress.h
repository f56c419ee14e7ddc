/*
 * Progress streams in Docker's format: one JSON object per line.
 *
 * The first line begins the response.
 */
#pragma once

#include "api/router.h"
#include "base/http/http_server.h"

struct progress {
	struct api_req *r;
	struct http_stream *stream; /* NULL before the first line */
};

/* Sends a status line. `id` may be NULL. */
void api_progress_status(struct progress *p, const char *id, const char *status);
/* Sends the status of a layer. */
void progress_layer(struct progress *p, const char *id, const char *status);
/* Sends a layer's status with a progress bar. The line is skipped for a slow client. */
void progress_count(struct progress *p, const char *id, const char *status, uint64_t done,
		    uint64_t total);
/* Sends a complete, preformatted line. */
void progress_line(struct progress *p, const struct buf *line);
/* Appends the line that reports an error. */
void progress_error_write(const struct err *e, struct buf *ret);
/* Ends the response with an error: an HTTP error before the first line, and a line after it. */
void progress_fail(struct progress *p, const struct err *e);
void api_progress_end(struct progress *p);
/*
 * Aborts the response when the request is gone. During shutdown the client may still be connected,
 * and must see a failure.
 */
void progress_cut(struct progress *p);
