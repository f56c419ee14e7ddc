/*
 * The origin of a URL: its scheme, host and port (RFC 6454).
 *
 * Credentials, certificates and proxies are chosen by origin. URLs are parsed by libcurl, so that
 * these choices apply to the host that it will connect to.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/addr.h"

#define ORIGIN_HOST 256
#define ORIGIN_TEXT (ORIGIN_HOST + 16)

struct origin {
	bool tls;
	uint16_t port;          /* the scheme's default if the URL has none */
	char host[ORIGIN_HOST]; /* in lower case; an IPv6 address has no brackets */
	char name[ORIGIN_TEXT]; /* "host:port" as in a URL, without a default port */
};

/* Returns 0, or -EINVAL unless `url` is an HTTP or HTTPS URL. `ret` is zeroed in that case. */
int origin_parse(const char *url, struct origin *ret);
bool origin_equal(const struct origin *a, const struct origin *b);
bool origin_has_default_port(const struct origin *o);
/* Returns whether the host is "localhost" or a loopback address. */
bool origin_is_loopback(const struct origin *o);

/* The parts of "host", "host:port", "[address]:port" or a bare IPv6 address in a setting. */
struct host_port {
	char host[ORIGIN_HOST];
	long port; /* 0 if there is none, -1 if it is invalid */
};
void host_port_split(const char *text, struct host_port *ret);
