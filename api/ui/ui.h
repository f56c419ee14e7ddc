/*
 * Serves the files of the web UI under /ui/.
 *
 * The files contain nothing about the swarm. The UI gets everything from the public API, with its
 * user's credentials. `shoal ui` fetches the files like any other route. A browser that connects
 * directly has no credentials until the login page has loaded, so --ui serves them to anyone.
 */
#pragma once

#include "api/router.h"

void api_ui_add(struct api_router *r);
/* Replaces api_router_request() for --ui, and serves the files over TLS without credentials. */
void api_ui_request(struct http_req *req, void *router);
/* Likewise without --ui: only the clients of the proxy's UI host get the files that way. */
void api_ui_request_proxied(struct http_req *req, void *router);
