/*
 * Internals shared by the files of the HTTP client.
 */
#pragma once

#include <stdint.h>

#include "base/http/http_client_dial.h"

struct http_client {
	char *url;
	char *socket_path;      /* path of a Unix socket, or NULL */
	char *host;             /* "host:port", or NULL */
	http_dial_fn dial;      /* replaces both, or NULL */
	struct client_tls *tls; /* NULL for plaintext */
	char *headers;          /* secret lines for every request, or NULL */
	int idle;               /* a reusable idle connection, or -1 */
};

/* Returns a new connected socket, or -errno. */
int http_client_connect(const struct http_client *c);

/* Returns the host of a TCP address, without the port and brackets. The caller frees it. */
char *http_client_host_name(const struct http_client *c);

/* Reports a connection that ended before its response did, with the likely cause. */
int http_client_lost(const struct http_client *c, int code, bool peer_is_http, struct err *e);
/* Reports a failure to connect, with advice, and returns `code`. */
int http_client_fail(struct http_client *c, int code, struct err *e);
void http_answer_init(struct http_answer *a, const struct http_call *call);
/* Parses the status line and Content-Type. Returns 0 or -EBADMSG. */
int http_answer_status(struct http_answer *a);

/* The state of one request and response on a connection. */
struct http_wire {
	int fd;
	const struct http_call *call;
	int64_t deadline_ns; /* 0: none */
	int failed;          /* the error returned by the caller's source or sink */
	bool received;       /* part of the response has arrived */
	bool keep;           /* the connection can be used again */
};
/* Sends `head` and the call's body, and reads the response. Returns 0 or -errno. */
int http_wire_run(struct http_wire *w, const struct buf *head, struct http_answer *ret);
