/*
 * The user's headers for every request.
 *
 * They come from DOCKER_CUSTOM_HEADERS, or else from HttpHeaders in config.json, as in the docker
 * CLI. SHOAL_TOKEN replaces their Authorization header. Wherever a Shoal token comes from, it is
 * sent only to a server that TLS has verified.
 */
#pragma once

#include "cli/endpoint.h"

/* Sets `p->headers`. Fails rather than use a TCP connection that is unfit for the user's token. */
int headers_collect(const struct cli *c, struct cli_endpoint *p, struct err *e);
