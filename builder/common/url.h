/*
 * The URLs that a build names.
 */
#pragma once

#include <stdbool.h>

#include "base/err.h"

/* Pointers into "scheme://user@host/path?query#fragment". Without a scheme, all is the path. */
struct url_parts {
	const char *user; /* equals `host` if there is none */
	const char *host, *path;
	const char *end; /* of the path */
};
struct url_parts url_split(const char *url);

/* Returns whether the scheme is http or https. */
bool url_is_http(const char *url);
/* Returns -EINVAL if other programs would take a part of the password for the port. */
int url_login_check(const char *url, struct err *e);
/* Returns the URL without its query and with its credentials masked. The caller frees it. */
char *url_redact(const char *url);
/* Returns the decoded last component of the path, or else `fallback`. The caller frees it. */
char *url_filename(const char *url, const char *fallback);
