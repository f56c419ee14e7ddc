/*
 * Which of a list of routes the proxy selects for a host and a path.
 */
#pragma once

#include "model/proxy/route.h"

/* Returns the wildcard that matches the host. The caller frees it. */
char *wildcard_of(const char *host);
/* Removes the last segment of the path. Returns false if it is "/". */
bool route_path_shorten(char *path);
bool routes_have_host(const struct proxy_routes *routes, const char *host);
/* Returns the route that the proxy would select among these for the host and path, or NULL. */
const struct proxy_route *route_serving(const struct proxy_routes *routes, const char *host,
					const char *path);
