/*
 * Matches a service's routes with their earlier versions. See route_change.h.
 */
#include "model/proxy/route_change.h"

#include <string.h>

#include "base/mem.h"

static bool routes_share_claim(const struct proxy_route *a, const struct proxy_route *b)
{
	STRS_EACH (host, &a->hosts)
		if (strs_has(&b->hosts, host))
			return strcmp(a->path, b->path) == 0;
	return false;
}

/* Returns whether another route than `r` has taken over a claim or the port of `old`. */
static bool route_has_moved(const struct proxy_route *old, const struct proxy_routes *after,
			    const struct proxy_route *r)
{
	LIST_EACH (other, after)
		if (other != r && (routes_share_claim(old, other) || other->port == old->port))
			return true;
	return false;
}

const struct proxy_route *route_predecessor(const struct proxy_routes *before,
					    const struct proxy_routes *after,
					    const struct proxy_route *r)
{
	const struct proxy_route *by_claim = NULL, *by_name = NULL;

	LIST_EACH (old, before) {
		const bool same_name = strcmp(old->id, r->id) == 0;

		if (routes_share_claim(old, r) && (same_name || !by_claim))
			by_claim = old;
		else if (same_name && !route_has_moved(old, after, r))
			by_name = old;
	}
	return by_claim ? by_claim : by_name;
}

struct route_targets route_targets_continue(const struct route_targets *targets,
					    const struct strmap *before, const struct strmap *after)
{
	auto_routes old_routes = {0}, routes = {0};
	struct route_targets continued = {0};

	(void)proxy_routes_read(before, &old_routes, NULL);
	(void)proxy_routes_read(after, &routes, NULL);
	LIST_EACH (r, &routes) {
		const struct proxy_route *old = route_predecessor(&old_routes, &routes, r);
		const struct route_target *t =
			old ? route_target_find(targets, route_id_name(old->id)) : NULL;
		const char *name = route_id_name(r->id);

		if (t)
			*LIST_ADD(&continued) =
				(struct route_target){.route = *name ? xstrdup(name) : NULL,
						      .port = t->port,
						      .protocol = t->protocol};
	}
	return continued;
}
