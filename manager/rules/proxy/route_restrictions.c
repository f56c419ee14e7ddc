/*
 * Carries the restrictions of HTTP routes over to an older spec. See route_restrictions.h.
 */
#include "manager/rules/proxy/route_restrictions.h"

#include <string.h>

#include "base/addr.h"
#include "base/buf.h"
#include "base/limits/swarm/routes.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/rules/proxy/proxy_routes.h"
#include "model/swarm/access/grant.h"
#include "model/value/labels.h"
#include "model/value/proxy/http_name.h"
#include "model/value/proxy/route_label.h"

bool routes_are_restricted(const struct strmap *labels)
{
	return route_label_exists(labels, HTTP_AUTH_LABEL, NULL) ||
	       route_label_exists(labels, HTTP_ALLOW_LABEL, NULL);
}

/* ---- Which route serves a request ---- */

/* Returns the wildcard that matches the host. The caller frees it. */
static char *wildcard_of(const char *host)
{
	return xasprintf("*%s", host + strcspn(host, "."));
}

/* Returns the route that the proxy would select among these for the host and path, or NULL. */
static const struct proxy_route *route_serving(const struct proxy_routes *routes, const char *host,
					       const char *path)
{
	auto_free char *wildcard = wildcard_of(host);
	const struct proxy_route *found = NULL;
	const char *name = wildcard;

	LIST_EACH (r, routes)
		if (proxy_route_has_host(r, host))
			name = host;
	LIST_EACH (r, routes)
		if (proxy_route_has_host(r, name) && http_path_is_within(path, r->path) &&
		    (!found || strlen(r->path) > strlen(found->path)))
			found = r;
	return found;
}

/* Returns the service that serves the host and path at present, or NULL. */
static const struct service *service_serving(const struct store *view, const char *host,
					     const char *path)
{
	auto_free char *wildcard = wildcard_of(host), *prefix = xstrdup(path);
	const char *name = proxy_claim_owner(view, host, NULL, NULL) ? host : wildcard;
	const struct service *s;

	while (!(s = proxy_claim_owner(view, name, prefix, NULL)) && prefix[1]) {
		char *slash = strrchr(prefix, '/');

		slash[slash == prefix] = '\0';
	}
	return s;
}

/* Returns whether another service of the stack's target takes the host and path from `r`. */
static bool route_is_overridden(const struct stack_content *stack, const struct service_spec *to,
				const struct proxy_route *r, const char *host, const char *path)
{
	for (size_t i = 0; stack && i < stack->services.n; i++) {
		const struct service_spec *spec = &stack->services.v[i];
		const struct proxy_route *other;
		auto_routes routes = {0};

		if (!str_same(spec->name, to->name))
			(void)proxy_routes_read(&spec->labels, &routes, NULL);
		other = route_serving(&routes, host, path);
		if (other && proxy_route_has_host(other, host) &&
		    (!proxy_route_has_host(r, host) || strlen(other->path) > strlen(r->path)))
			return true;
	}
	return false;
}

/* ---- Copying restrictions ---- */

static bool subnet_is_allowed(const char *text, const struct strs *allow)
{
	struct net_prefix inner, outer;

	STRS_EACH (entry, allow)
		if (net_prefix_parse(text, &inner) == 0 && net_prefix_parse(entry, &outer) == 0 &&
		    outer.len <= inner.len && net_prefix_contains(&outer, &inner.ip))
			return true;
	return false;
}

/* Returns whether `r` admits an address that `current` refuses. */
static bool allows_more(const struct proxy_route *r, const struct proxy_route *current)
{
	bool more = !r->allow.n;

	STRS_EACH (text, &r->allow)
		more |= !subnet_is_allowed(text, &current->allow);
	return more && current->allow.n;
}

static void route_label_set(struct strmap *labels, const char *route, const char *label,
			    const char *value)
{
	auto_free char *key = route_key(route, label);

	strmap_set(labels, key, value);
}

/*
 * Restricts the route `name` of `to`, which has the settings of `r`, like the route `current` of
 * `from`. A narrower list of addresses stays, so that a rollback can undo the opening of a site.
 */
static void restrictions_copy(const struct service *from, const struct proxy_route *current,
			      const struct proxy_route *r, const char *name,
			      struct service_spec *to)
{
	if (current->auth)
		route_label_set(&to->labels, name, HTTP_AUTH_LABEL, current->auth);
	if (allows_more(r, current))
		route_label_set(&to->labels, name, HTTP_ALLOW_LABEL,
				route_label_get(&from->spec.labels, route_id_name(current->id),
						HTTP_ALLOW_LABEL));
}

/*
 * Adds a copy of `r` to `to` that serves only the path of `current` on these hosts. Returns its
 * name, which the caller frees, or NULL if there can be no such route.
 */
static char *route_split(const struct proxy_route *r, const struct proxy_route *current,
			 const char *hosts, struct service_spec *to)
{
	CLEANUP(strmap_done) struct strmap own = {0};
	CLEANUP(strs_done) struct strs names = {0};
	char *name;

	route_names(&to->labels, LIMIT_SERVICE_ROUTES, &names);
	/* The tasks would get other paths than from `r` if the copy stripped its own. */
	if (names.n == LIMIT_SERVICE_ROUTES ||
	    (r->strip_path && r->path[1] && !str_same(r->path, current->path)))
		return NULL;
	name = xstrdup(route_id_name(current->id));
	for (unsigned i = 1; strs_has(&names, name); i++) {
		free(name);
		name = xasprintf("restricted-%u", i);
	}
	route_labels_select(&to->labels, route_id_name(r->id), &own);
	strmap_remove(&own, HTTP_REDIRECT_LABEL);
	if (!r->path[1])
		strmap_remove(&own, HTTP_STRIP_LABEL);
	strmap_set(&own, HTTP_HOST_LABEL, hosts);
	strmap_set(&own, HTTP_PATH_LABEL, current->path);
	LIST_EACH (l, &own)
		route_label_set(&to->labels, name, l->key, l->value);
	return name;
}

/*
 * Restricts what the route `current` of `from` serves, and `to` serves as part of a wider route. If
 * that part cannot get a route of its own, the whole route is restricted.
 */
static void part_restrict(const struct stack_content *stack, const struct service *from,
			  const struct proxy_route *current, struct service_spec *to)
{
	auto_routes routes = {0};

	(void)proxy_routes_read(&to->labels, &routes, NULL);
	LIST_EACH (r, &routes) {
		const bool same_path = str_same(r->path, current->path);
		auto_buf hosts = BUF_INIT(SIZE_MAX);
		auto_free char *name = NULL;

		if ((!current->auth || str_same(r->auth, current->auth)) &&
		    !allows_more(r, current))
			continue;
		STRS_EACH (host, &current->hosts)
			if (route_serving(&routes, host, current->path) == r &&
			    !strs_has(&r->redirects, host) &&
			    !(same_path && strs_has(&r->hosts, host)) &&
			    !route_is_overridden(stack, to, r, host, current->path))
				(void)buf_addf(&hosts, "%s%s", hosts.len ? "," : "", host);
		if (!hosts.len)
			continue;
		name = route_split(r, current, buf_text(&hosts), to);
		restrictions_copy(from, current, r, name ? name : route_id_name(r->id), to);
	}
}

static void parts_restrict(const struct stack_content *stack, const struct service *from,
			   struct service_spec *to)
{
	auto_routes routes = {0};

	if (from && routes_are_restricted(&from->spec.labels))
		(void)proxy_routes_read(&from->spec.labels, &routes, NULL);
	LIST_EACH (current, &routes)
		part_restrict(stack, from, current, to);
}

/* Returns whether the rollback to `to` can take routes from `s`, which may be NULL. */
static bool is_replaced(const struct service *s, const struct stack_content *stack,
			const struct service_spec *to)
{
	return s && (str_same(s->spec.name, to->name) ||
		     (stack && str_same(strmap_get(&s->spec.labels, LABEL_STACK),
					strmap_get(&to->labels, LABEL_STACK))));
}

/* Restricts `r` like the route that serves its path on the host at present. */
static void claim_restrict(const struct store *view, const struct stack_content *stack,
			   const struct proxy_route *r, const char *host, struct service_spec *to)
{
	const struct service *from = service_serving(view, host, r->path);
	const struct proxy_route *current;
	auto_routes routes = {0};

	if (!is_replaced(from, stack, to) || !routes_are_restricted(&from->spec.labels))
		return;
	(void)proxy_routes_read(&from->spec.labels, &routes, NULL);
	current = route_serving(&routes, host, r->path);
	if (current)
		restrictions_copy(from, current, r, route_id_name(r->id), to);
}

void route_restrictions_keep(const struct store *view, const struct stack_content *stack,
			     struct service_spec *to)
{
	auto_routes routes = {0};

	if (proxy_routes_read(&to->labels, &routes, NULL) <= 0)
		return;
	LIST_EACH (r, &routes)
		STRS_EACH (host, &r->hosts)
			claim_restrict(view, stack, r, host, to);
	parts_restrict(stack, (const struct service *)store_named(view, KIND_SERVICE, to->name),
		       to);
	/* A service that had another name in the target passes on its restricted paths too. */
	LIST_EACH (r, &routes)
		STRS_EACH (host, &r->hosts) {
			const struct service *from = proxy_claim_owner(view, host, r->path, NULL);

			if (is_replaced(from, stack, to) && !str_same(from->spec.name, to->name))
				parts_restrict(stack, from, to);
		}
}
