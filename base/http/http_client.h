/*
 * A blocking HTTP client for the CLI.
 *
 * It keeps one connection to one daemon and reuses it between calls. It knows nothing about the
 * Engine API.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include "base/buf.h"
#include "base/crypt/client_tls.h"
#include "base/err.h"

struct http_client;

/*
 * Creates a client for "unix:///path", "tcp://host:port" or "http://host:port" without connecting.
 * Returns 0, or -EINVAL for any other form.
 */
int http_client_new(const char *url, struct http_client **ret, struct err *e);
/* Also closes the TLS connections that were hijacked. */
void http_client_free(struct http_client *c);
const char *http_client_url(const struct http_client *c);
/* Makes a client for a TCP address use TLS. Fails if the files cannot be loaded. */
int http_client_use_tls(struct http_client *c, const struct client_tls_config *config,
			struct err *e);
/* Sends a copy of `lines`, each of which ends in CRLF, with every request. NULL means none. */
void http_client_set_headers(struct http_client *c, const char *lines);

struct http_call {
	const char *method; /* "GET" */
	const char *path;   /* percent-encoded, including the query */
	/* The body is empty, `body_len` bytes at `body`, or a stream read from `source`. */
	const void *body;
	size_t body_len;
	/* returns the bytes read, 0 at the end, or -errno to abort */
	ssize_t (*source)(void *p, size_t len, void *data);
	const char *body_type;      /* NULL: application/json for `body`, tar for `source` */
	const char *const *headers; /* extra "Name: value" lines, NULL-terminated */
	const char *upgrade;        /* the protocol for http_client_hijack(); NULL means "tcp" */
	/*
	 * Receives the body of a 2xx response; other bodies are buffered. A nonzero result aborts
	 * the call.
	 */
	int (*sink)(const void *p, size_t len, void *data);
	void *data;         /* for `source` and `sink` */
	long timeout_ms;    /* for the whole call; 0 for none */
	long idle_ms;       /* for each wait for the daemon; 0 for none */
	size_t answer_max;  /* limit of the buffered body; 0 means LIMIT_HTTP_ANSWER */
	const bool *cancel; /* checked about once a second and after each signal; may be NULL */
};

struct http_answer {
	int status;
	char *type;         /* Content-Type, or NULL */
	struct buf body;    /* the buffered body */
	struct buf headers; /* raw lines */
};

/*
 * Sends a request and reads the response. Returns 0 for any response, whatever its status.
 * Otherwise returns -ECONNREFUSED, -ENOENT, -EACCES, -ETIMEDOUT, -ECANCELED or another -errno.
 */
int http_client_call(struct http_client *c, const struct http_call *call, struct http_answer *ret,
		     struct err *e);
void http_answer_done(struct http_answer *a);
/*
 * Adds received bytes to `a->headers`, up to that buffer's limit. Once the head is complete, parses
 * it and returns how many of the bytes belong to it. Otherwise returns 0, -EBADMSG or -EMSGSIZE.
 */
ssize_t http_answer_feed(struct http_answer *a, const char *p, size_t n);
/* Returns a copy of a response header, matched case-insensitively, or NULL. The caller frees it. */
char *http_answer_header(const struct http_answer *a, const char *name);

/*
 * Sends the call as an upgrade request; `source` is not supported. On status 101 or 200, the caller
 * owns the blocking socket `*ret_fd`, and `ret->body` holds the bytes already received. On any
 * other status, `*ret_fd` is -1 and the body is buffered. Errors are as for http_client_call().
 */
int http_client_hijack(struct http_client *c, const struct http_call *call, struct http_answer *ret,
		       int *ret_fd, struct err *e);
/* Returns true if TLS shows that the hijacked stream `fd`, which has ended, was cut short. */
bool http_client_is_truncated(const struct http_client *c, int fd);
