/*
 * Parsing and percent-encoding of request targets.
 *
 * The input is untrusted. The HTTP server and the CLI use these functions.
 */
#pragma once

#include <stddef.h>

#include "base/err.h"

struct http_arg {
	const char *name;
	const char *value; /* "" if the parameter has no value */
};

struct http_query {
	struct http_arg *args;
	size_t count;
};

/* Decodes %XX in place, and '+' if `plus` is set. Returns 0, or -EINVAL for a bad escape or %00. */
int http_url_decode(char *text, int plus);
/*
 * Splits and decodes a target such as "/a%2Fb?x=1&y" in place. The scheme and host of an absolute
 * target are dropped. The results point into `target`; release `ret` with http_query_done().
 * Returns 0 or -EINVAL.
 */
int http_target_parse(char *target, char **ret_path, struct http_query *ret, struct err *e);
/* Returns the first value of a parameter, or NULL if it is absent. */
const char *http_query_get(const struct http_query *q, const char *name);
void http_query_done(struct http_query *q);

struct buf;
/* Appends `text` as one path segment or query value, escaping all but A-Za-z0-9-._~. */
int http_url_encode(struct buf *b, const char *text);
