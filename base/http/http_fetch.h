/*
 * Short HTTP requests whose responses are kept in memory.
 *
 * These types let the manager, which does no network I/O of its own, use the engine's HTTP client.
 * Redirects are not followed.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"

struct http_fetch {
	char *url;
	bool head;
	char *body, *type; /* for a POST; otherwise NULL */
	char *header;      /* a whole line with a credential, or NULL */
	char *roots;       /* PEM certificates to trust instead of the host's, or NULL */
	bool direct;       /* ignore the daemon's proxy settings */
	long timeout_ms;
	size_t max; /* bytes of the response's body */
};

struct http_fetched {
	int status;
	char *location, *nonce; /* the headers Location and Replay-Nonce, or NULL */
	int64_t retry_after_s;  /* 0 without a valid Retry-After */
	char *address;          /* of the addresses that were tried, the first in text order */
	struct buf body;
};

/*
 * Receives 0, -EHOSTUNREACH if the name does not resolve, -ETIMEDOUT, -EMSGSIZE or another errno.
 * After an error, `r` has what was learned until then.
 */
typedef void (*http_fetch_done)(void *arg, int rc, const struct http_fetched *r,
				const struct err *e);

struct http_fetcher {
	/* Copies `f`, and calls `done` later from the event loop. The handle is valid until then.
	 */
	void *(*start)(void *arg, const struct http_fetch *f, http_fetch_done done, void *done_arg);
	/* Aborts a request and suppresses its `done`. */
	void (*cancel)(void *handle);
};
