/*
 * The head of a browser's request to the loopback port of `shoal ui`.
 *
 * Any local user and any web site can send requests to that port, so the parser is strict, and only
 * a fixed set of headers is passed on to the daemon.
 */
#pragma once

#include <stdint.h>

#include "base/buf.h"

/* Its strings point into the parsed text, and are "" for a missing header. */
struct ui_request {
	const char *method, *target, *host, *origin;
	const char *credential; /* from Authorization, or from a WebSocket's subprotocols */
	uint64_t body_len;
	bool upgrade;
};

/*
 * Parses and modifies `head`, whose lines each end in CRLF. Appends the headers that may be passed
 * on to `ret_headers`. Returns 0 or -EINVAL.
 */
int ui_request_parse(char *head, struct ui_request *ret, struct buf *ret_headers);
/* Returns whether the request names the loopback port, and no other site has caused it. */
bool ui_request_is_local(const struct ui_request *r, unsigned port);
/* Returns whether it asks for nothing but one of the UI's files. */
bool ui_request_is_for_file(const struct ui_request *r);
