/*
 * Rewriting a response's body on its way to the client.
 *
 * A filter sees whole, pulled and pushed bodies, so that a rule about their content needs no code
 * in the handlers. Hijacked and direct responses bypass it.
 */
#pragma once

#include "base/http/http_server.h"

/*
 * Appends the replacement of the body's next `n` bytes to `ret`. The pieces may end anywhere.
 * `type` is the response's Content-Type, or NULL.
 */
typedef void (*http_filter_fn)(void *arg, const char *type, const char *p, size_t n,
			       struct buf *ret);
/* Sets the filter. Call it before responding. `arg` must be valid as long as the request. */
void http_reply_filter(struct http_req *req, http_filter_fn filter, void *arg);
