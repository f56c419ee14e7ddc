/*
 * Selects routes as the proxy does. See route_serving.h.
 */
#include "manager/rules/proxy/route_serving.h"

#include <string.h>

#include "base/mem.h"
#include "model/value/proxy/http_name.h"

char *wildcard_of(const char *host)
{
	return xasprintf("*%s", host + strcspn(host, "."));
}

bool route_path_shorten(char *path)
{
	char *slash = strrchr(path, '/');

	if (!path[1])
		return false;
	slash[slash == path] = '\0';
	return true;
}

bool routes_have_host(const struct proxy_routes *routes, const char *host)
{
	LIST_EACH (r, routes)
		if (proxy_route_has_host(r, host))
			return true;
	return false;
}

const struct proxy_route *route_serving(const struct proxy_routes *routes, const char *host,
					const char *path)
{
	auto_free char *wildcard = wildcard_of(host);
	const struct proxy_route *found = NULL;
	const char *name = routes_have_host(routes, host) ? host : wildcard;

	LIST_EACH (r, routes)
		if (proxy_route_has_host(r, name) && http_path_is_within(path, r->path) &&
		    (!found || strlen(r->path) > strlen(found->path)))
			found = r;
	return found;
}
