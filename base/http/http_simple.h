/*
 * Recognising simple HTTP requests.
 *
 * A request is "simple" if it is complete, uses HTTP/1.1 in its canonical spelling, and asks for
 * nothing that concerns the connection: no upgrade, close, expectation or transfer coding. This is
 * a strict subset of RFC 9112. The parser rejects nothing itself; whatever is not simple is left to
 * libmicrohttpd.
 */
#pragma once

#include <stddef.h>

#define HTTP_SIMPLE_BYTES 8192 /* of a request with its body */
#define HTTP_SIMPLE_HEADERS 16

/* The strings point into `text`. */
struct http_simple {
	const char *method, *target, *body;
	size_t body_len;
	struct {
		const char *name, *value;
	} headers[HTTP_SIMPLE_HEADERS];
	size_t headers_count;
	size_t len; /* of the whole request */
	char text[];
};

/* Returns a parsed copy of the bytes if they are exactly one simple request, and otherwise NULL. */
struct http_simple *http_simple_parse(const char *p, size_t len);
/* Wipes and frees the request. Accepts NULL. */
void http_simple_free(struct http_simple *r);
/* Returns the value of a header, matched case-insensitively, or NULL. */
const char *http_simple_header(const struct http_simple *r, const char *name);
