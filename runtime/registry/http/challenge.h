/*
 * The parsers for WWW-Authenticate and Link headers.
 *
 * The former says which authentication scheme a registry requires and where to get a token. See RFC
 * 9110 §11.6.1 and the token flow of the distribution specification.
 */
#pragma once

#include <stdbool.h>

struct challenge {
	bool bearer; /* false: Basic */
	char *realm; /* Bearer only: the URL of the token server */
	char *service;
	char *scope; /* NULL if the registry does not name one */
};

/*
 * Parses one header value, which may contain several challenges. A Basic or Bearer challenge
 * replaces `*ret`, except that Basic never replaces Bearer. Returns whether `*ret` was replaced.
 */
bool challenge_read(const char *value, struct challenge *ret);
void challenge_done(struct challenge *c);

/* Returns the target with the relation "next" in a Link header (RFC 8288), or NULL. Free it. */
char *link_next(const char *value);
