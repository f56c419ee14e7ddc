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
#include "manager/rules/proxy/route_serving.h"
#include "manager/rules/stack/stack_state.h"
#include "model/swarm/access/grant.h"
#include "model/value/labels.h"
#include "model/value/proxy/http_name.h"
#include "model/value/proxy/route_label.h"

#define NOBODY "0.0.0.0/32" /* no client has this address */

struct rollback {
	const struct store *view;
	const struct routes_target *stack; /* NULL for the rollback of one service */
	struct service_spec *to;
};

/* The texts of the labels that a route needs. NULL leaves a label as it is. */
struct restriction {
	const char *auth, *allow;
};

bool routes_are_restricted(const struct strmap *labels)
{
	return route_label_exists(labels, HTTP_AUTH_LABEL, NULL) ||
	       route_label_exists(labels, HTTP_ALLOW_LABEL, NULL);
}

static bool route_is_restricted(const struct proxy_route *r)
{
	return r->auth || r->allow.n;
}

void routes_target_init(struct routes_target *t, const struct stack_content *content,
			const struct store *pruned)
{
	*t = (struct routes_target){content, pruned,
				    xcalloc(content->services.n, sizeof *t->routes)};
	for (size_t i = 0; i < content->services.n; i++)
		(void)proxy_routes_read(&content->services.v[i].labels, &t->routes[i], NULL);
}

void routes_target_done(struct routes_target *t)
{
	for (size_t i = 0; t->content && i < t->content->services.n; i++)
		proxy_routes_done(&t->routes[i]);
	free(t->routes);
}

/* ---- Which route will serve a request ---- */

/* Returns whether the rollback can take routes from `s`, which may be NULL. */
static bool is_affected(const struct rollback *x, const struct service *s)
{
	return s && (str_same(s->spec.name, x->to->name) ||
		     (x->stack && str_same(strmap_get(&s->spec.labels, LABEL_STACK),
					   strmap_get(&x->to->labels, LABEL_STACK))));
}

/* Returns whether `s` loses its present routes. A stack's rollback leaves some services alone. */
static bool is_replaced(const struct rollback *x, const struct service *s)
{
	if (!is_affected(x, s))
		return false;
	if (!x->stack)
		return true;
	LIST_EACH (spec, &x->stack->content->services)
		if (str_same(spec->name, s->spec.name))
			return true;
	return !store_named(x->stack->pruned, KIND_SERVICE, s->spec.name);
}

/* Returns whether the rollback's target, or a service that stays, names the host itself. */
static bool host_is_named(const struct rollback *x, const char *host)
{
	const struct service *s;
	struct store_search w;

	for (size_t i = 0; x->stack && i < x->stack->content->services.n; i++)
		if (routes_have_host(&x->stack->routes[i], host))
			return true;
	store_search_start(&w, x->view, store_range_route(host, NULL));
	while ((s = store_search_next(&w)))
		if (!is_replaced(x, s) && route_labels_claim(&s->spec.labels, host, NULL))
			return true;
	return !x->stack && route_labels_claim(&x->to->labels, host, NULL);
}

/* Returns whether another service of the stack's target, or one that stays, serves the path. */
static bool route_is_overridden(const struct rollback *x, const struct proxy_route *r,
				const char *host, const char *path)
{
	auto_free char *name = NULL, *prefix = NULL;

	if (!x->stack)
		return false;
	name = host_is_named(x, host) ? xstrdup(host) : wildcard_of(host);
	for (prefix = xstrdup(path); strlen(prefix) > strlen(r->path);
	     (void)route_path_shorten(prefix)) {
		const struct service *s = proxy_claim_owner(x->view, name, prefix, NULL);

		if (s && !is_replaced(x, s))
			return true;
	}
	for (size_t i = 0; i < x->stack->content->services.n; i++)
		LIST_EACH (other, &x->stack->routes[i])
			if (proxy_route_has_host(other, name) &&
			    http_path_is_within(path, other->path) &&
			    strlen(other->path) > strlen(r->path) &&
			    !str_same(x->stack->content->services.v[i].name, x->to->name))
				return true;
	return false;
}

/* ---- Where a site is at present ---- */

/* Returns the service that serves the host and path, and its restricted route there or NULL. */
static const struct service *restricted_route_find(const struct rollback *x, const char *host,
						   const char *path, struct proxy_routes *routes,
						   const struct proxy_route **ret)
{
	const struct service *s = service_serving(x->view, host, path);

	if (is_affected(x, s) && routes_are_restricted(&s->spec.labels))
		(void)proxy_routes_read(&s->spec.labels, routes, NULL);
	*ret = route_serving(routes, host, path);
	if (*ret && !route_is_restricted(*ret))
		*ret = NULL;
	return s;
}

/*
 * Follows the names that `routes` will redirect to the host and path. Replaces `*found` with the
 * host of each that is in use, and returns true at the first whose path is restricted.
 */
static bool redirects_search(const struct rollback *x, const struct proxy_routes *routes,
			     const char *host, const char *path, char **found)
{
	LIST_EACH (r, routes) {
		if (!str_same(r->hosts.v[0], host) || !http_path_is_within(path, r->path))
			continue;
		STRS_EACH (name, &r->redirects) {
			auto_free char *last = host_followed(x->view, name, path);
			const struct proxy_route *restricted;
			auto_routes present = {0};

			if (is_affected(
				    x, restricted_route_find(x, last, path, &present, &restricted)))
				str_set(found, last);
			if (restricted)
				return true;
		}
	}
	return false;
}

/*
 * Returns the host that has the site of `host` and the path at present. For a host that is not in
 * use, that is a name which the rollback will redirect to it. The caller frees the result.
 */
static char *host_present(const struct rollback *x, const char *host, const char *path)
{
	char *found = host_followed(x->view, host, path);
	auto_routes routes = {0};
	bool restricted;

	if (is_affected(x, service_serving(x->view, found, path)))
		return found;
	if (route_label_exists(&x->to->labels, HTTP_REDIRECT_LABEL, NULL))
		(void)proxy_routes_read(&x->to->labels, &routes, NULL);
	restricted = redirects_search(x, &routes, host, path, &found);
	for (size_t i = 0; !restricted && x->stack && i < x->stack->content->services.n; i++)
		restricted = redirects_search(x, &x->stack->routes[i], host, path, &found);
	return found;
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
 * Returns what `r` lacks of the present restrictions of the host and path. A narrower list of
 * addresses stays, so that a rollback can undo the opening of a site.
 */
static struct restriction restriction_missing(const struct rollback *x, const struct proxy_route *r,
					      const char *name, const char *path)
{
	auto_free char *host = host_present(x, name, path);
	struct restriction missing = {0};
	const struct proxy_route *current;
	auto_routes routes = {0};
	const struct service *from = restricted_route_find(x, host, path, &routes, &current);

	if (current && current->auth && !str_same(r->auth, current->auth))
		missing.auth = route_label_get(&from->spec.labels, route_id_name(current->id),
					       HTTP_AUTH_LABEL);
	if (current && allows_more(r, current))
		missing.allow = route_label_get(&from->spec.labels, route_id_name(current->id),
						HTTP_ALLOW_LABEL);
	return missing;
}

static bool restriction_is_set(struct restriction value)
{
	return value.auth || value.allow;
}

static bool restrictions_equal(struct restriction a, struct restriction b)
{
	return strcmp(str_or_empty(a.auth), str_or_empty(b.auth)) == 0 &&
	       strcmp(str_or_empty(a.allow), str_or_empty(b.allow)) == 0;
}

static void restriction_set(struct service_spec *to, const char *route, struct restriction value)
{
	if (value.auth)
		route_label_set(&to->labels, route, HTTP_AUTH_LABEL, value.auth);
	if (value.allow)
		route_label_set(&to->labels, route, HTTP_ALLOW_LABEL, value.allow);
}

static void host_append(struct buf *list, const char *host)
{
	(void)buf_addf(list, "%s%s", list->len ? "," : "", host);
}

/*
 * Adds a copy of `r` to `to` that serves only `path` on these hosts, if possible as `wanted`.
 * Returns its name, which the caller frees, or NULL if there can be no such route.
 */
static char *route_split(const struct proxy_route *r, const char *path, const char *hosts,
			 const char *wanted, struct service_spec *to)
{
	CLEANUP(strmap_done) struct strmap own = {0};
	CLEANUP(strs_done) struct strs names = {0};
	char *name;

	route_names(&to->labels, LIMIT_SERVICE_ROUTES, &names);
	/* The tasks would get other paths than from `r` if the copy stripped its own. */
	if (names.n == LIMIT_SERVICE_ROUTES ||
	    (r->strip_path && r->path[1] && !str_same(r->path, path)))
		return NULL;
	name = xstrdup(wanted);
	for (unsigned i = 1; strs_has(&names, name); i++) {
		free(name);
		name = xasprintf("restricted-%u", i);
	}
	route_labels_select(&to->labels, route_id_name(r->id), &own);
	strmap_remove(&own, HTTP_REDIRECT_LABEL);
	if (!r->path[1])
		strmap_remove(&own, HTTP_STRIP_LABEL);
	strmap_set(&own, HTTP_HOST_LABEL, hosts);
	strmap_set(&own, HTTP_PATH_LABEL, path);
	LIST_EACH (l, &own)
		route_label_set(&to->labels, name, l->key, l->value);
	return name;
}

/*
 * Gives `path` on the hosts of `r` routes of their own, one for each value in `missing` other than
 * `common`, and sets `moved` for those hosts. Where that is impossible, all of `r` is restricted.
 */
static void hosts_split(const struct rollback *x, const struct proxy_route *r, const char *path,
			const char *wanted, const struct restriction *missing,
			struct restriction common, bool *moved)
{
	for (size_t i = 0; i < r->hosts.n; i++) {
		auto_buf hosts = BUF_INIT(SIZE_MAX);
		auto_free char *name = NULL;

		if (moved[i] || restrictions_equal(missing[i], common))
			continue;
		for (size_t k = 0; k < r->hosts.n; k++)
			if (restrictions_equal(missing[k], missing[i]))
				host_append(&hosts, r->hosts.v[k]);
		name = route_split(r, path, buf_text(&hosts), wanted, x->to);
		restriction_set(x->to, name ? name : route_id_name(r->id), missing[i]);
		for (size_t k = 0; name && k < r->hosts.n; k++)
			moved[k] |= restrictions_equal(missing[k], missing[i]);
	}
}

/* ---- The steps ---- */

/*
 * Adds the hosts of `current` to the routes that would serve them through a wildcard. A route for
 * only one path of such a host would hide the wildcard from its other paths.
 */
static void wildcards_expand(const struct rollback *x, const struct proxy_routes *older,
			     const struct proxy_route *current)
{
	const char *host;

	for (size_t i = 0; (host = proxy_route_host(current, i)); i++) {
		auto_free char *wildcard = wildcard_of(host);
		auto_routes routes = {0};

		if (!routes_have_host(older, wildcard) || host_is_named(x, host) ||
		    route_labels_claim(&x->to->labels, host, NULL))
			continue;
		(void)proxy_routes_read(&x->to->labels, &routes, NULL);
		LIST_EACH (r, &routes) {
			const char *name = route_id_name(r->id);
			auto_buf hosts = BUF_INIT(SIZE_MAX);

			if (!strs_has(&r->hosts, wildcard))
				continue;
			if (r->hosts.n == LIMIT_ROUTE_HOSTS) {
				restriction_set(x->to, name,
						restriction_missing(x, r, host, current->path));
				continue;
			}
			STRS_EACH (other, &r->hosts)
				host_append(&hosts, other);
			host_append(&hosts, host);
			route_label_set(&x->to->labels, name, HTTP_HOST_LABEL, buf_text(&hosts));
		}
	}
}

/*
 * Restricts the own path of `r` as on the first of its hosts that is in use. That includes the
 * names that return with the rollback, which lead to the same site. Other hosts may leave `r`.
 */
static void claims_restrict(const struct rollback *x, const struct proxy_route *r)
{
	struct restriction missing[LIMIT_ROUTE_HOSTS] = {0}, common = {0};
	bool moved[LIMIT_ROUTE_HOSTS] = {0}, in_use[LIMIT_ROUTE_HOSTS] = {0}, splits = false;
	auto_buf hosts = BUF_INIT(SIZE_MAX);

	for (size_t i = r->hosts.n; i-- > 0;) {
		auto_free char *host = host_present(x, r->hosts.v[i], r->path);

		in_use[i] = is_affected(x, service_serving(x->view, host, r->path));
		if (in_use[i])
			common = missing[i] = restriction_missing(x, r, host, r->path);
	}
	for (size_t i = 0; i < r->hosts.n; i++)
		if (!in_use[i])
			missing[i] = common;
	hosts_split(x, r, r->path, route_id_name(r->id), missing, common, moved);
	restriction_set(x->to, route_id_name(r->id), common);
	for (size_t i = 0; i < r->hosts.n; i++) {
		splits |= moved[i];
		if (!moved[i])
			host_append(&hosts, r->hosts.v[i]);
	}
	if (splits)
		route_label_set(&x->to->labels, route_id_name(r->id), HTTP_HOST_LABEL,
				buf_text(&hosts));
}

/* Returns whether a request for the name and the path of `current` leads to it at present. */
static bool route_reaches(const struct rollback *x, const struct proxy_route *current,
			  const char *name)
{
	auto_free char *host = host_present(x, name, current->path);
	auto_free char *wildcard = wildcard_of(host);

	return strs_has(&current->hosts, host) || (strs_has(&current->hosts, wildcard) &&
						   !proxy_claim_owner(x->view, host, NULL, NULL));
}

/* Returns whether `r`, which is one of `routes`, will serve the host and path. */
static bool route_will_serve(const struct rollback *x, const struct proxy_routes *routes,
			     const struct proxy_route *r, const char *host, const char *path)
{
	return route_serving(routes, host, path) == r && !route_is_overridden(x, r, host, path);
}

/* Restricts the path of `current` where the wider route `r` serves it, also on returning names. */
static void part_restrict(const struct rollback *x, const struct proxy_routes *routes,
			  const struct proxy_route *r, const struct proxy_route *current)
{
	struct restriction missing[LIMIT_ROUTE_HOSTS] = {0}, shared = {0};
	bool moved[LIMIT_ROUTE_HOSTS] = {0};
	const char *host;

	for (size_t i = 0; (host = proxy_route_host(r, i)); i++)
		if (!restriction_is_set(shared) && route_reaches(x, current, host))
			shared = restriction_missing(x, r, host, current->path);
	for (size_t i = 0; i < r->hosts.n && restriction_is_set(shared); i++) {
		host = r->hosts.v[i];
		if ((route_reaches(x, current, host) ||
		     !service_serving(x->view, host, current->path)) &&
		    route_will_serve(x, routes, r, host, current->path))
			missing[i] = shared;
	}
	hosts_split(x, r, current->path, route_id_name(current->id), missing,
		    (struct restriction){0}, moved);
}

static void parts_restrict(const struct rollback *x, const struct proxy_route *current)
{
	auto_routes routes = {0};

	(void)proxy_routes_read(&x->to->labels, &routes, NULL);
	LIST_EACH (r, &routes)
		if (!str_same(r->path, current->path) &&
		    http_path_is_within(current->path, r->path))
			part_restrict(x, &routes, r, current);
}

/* Returns whether `r` serves the path on a host without the restrictions that it has there now. */
static bool path_is_opened(const struct rollback *x, const struct proxy_routes *routes,
			   const struct proxy_route *r, const char *path)
{
	STRS_EACH (host, &r->hosts)
		if (http_path_is_within(path, r->path) &&
		    restriction_is_set(restriction_missing(x, r, host, path)) &&
		    route_will_serve(x, routes, r, host, path))
			return true;
	return false;
}

/* Closes each route that could not be split, and so would need different restrictions at once. */
static void conflicts_close(const struct rollback *x, const struct proxy_routes *replaced)
{
	auto_routes routes = {0};

	(void)proxy_routes_read(&x->to->labels, &routes, NULL);
	LIST_EACH (r, &routes) {
		bool opens = path_is_opened(x, &routes, r, r->path);

		LIST_EACH (current, replaced)
			opens = opens || path_is_opened(x, &routes, r, current->path);
		if (opens)
			route_label_set(&x->to->labels, route_id_name(r->id), HTTP_ALLOW_LABEL,
					NOBODY);
	}
}

/* The present routes of replaced services. The public ones matter only beside a restricted one. */
struct replaced {
	struct strs services; /* their IDs */
	struct proxy_routes restricted, open;
};

static void replaced_done(struct replaced *r)
{
	strs_done(&r->services);
	proxy_routes_done(&r->restricted);
	proxy_routes_done(&r->open);
}

static void replaced_add(const struct rollback *x, const struct service *s, struct replaced *ret)
{
	auto_routes routes = {0};

	if (!s || (!ret->restricted.n && !routes_are_restricted(&s->spec.labels)) ||
	    strs_has(&ret->services, s->o.id) || !is_replaced(x, s))
		return;
	strs_add(&ret->services, s->o.id);
	(void)proxy_routes_read(&s->spec.labels, &routes, NULL);
	LIST_EACH (r, &routes) {
		struct proxy_routes *list = route_is_restricted(r) ? &ret->restricted : &ret->open;

		*LIST_ADD(list) = *r;
		*r = (struct proxy_route){0};
	}
}

/* Adds the services that serve any path of the host at present. */
static void replaced_add_host(const struct rollback *x, const char *host, struct replaced *ret)
{
	auto_free char *wildcard = wildcard_of(host);
	const struct service *s;
	struct store_search w;

	if (*host == '*') /* No index leads to the names that it matches. */
		stack_members_start(&w, x->view, KIND_SERVICE,
				    str_or_empty(strmap_get(&x->to->labels, LABEL_STACK)));
	else if (proxy_claim_owner(x->view, host, NULL, NULL))
		store_search_start(&w, x->view, store_range_route(host, NULL));
	else
		store_search_start(&w, x->view, store_range_route(wildcard, NULL));
	while ((s = store_search_next(&w)))
		replaced_add(x, s, ret);
}

/* Collects the present routes that the rollback replaces, and whose hosts `routes` may serve. */
static void replaced_find(const struct rollback *x, const struct proxy_routes *routes,
			  struct replaced *ret)
{
	const char *host;

	replaced_add(x, (const struct service *)store_named(x->view, KIND_SERVICE, x->to->name),
		     ret);
	LIST_EACH (r, routes)
		for (size_t i = 0; x->stack && (host = proxy_route_host(r, i)); i++) {
			auto_free char *followed = host_present(x, host, r->path);

			replaced_add_host(x, host, ret);
			if (!str_same(followed, host))
				replaced_add_host(x, followed, ret);
		}
}

static int path_length_compare(const void *a, const void *b)
{
	const struct proxy_route *p = a, *q = b;

	return (int)strlen(p->path) - (int)strlen(q->path);
}

void route_restrictions_keep(const struct store *view, const struct routes_target *stack,
			     struct service_spec *to)
{
	const struct rollback x = {view, stack, to};
	CLEANUP(replaced_done) struct replaced replaced = {0};
	auto_routes routes = {0};

	if (proxy_routes_read(&to->labels, &routes, NULL) <= 0)
		return;
	replaced_find(&x, &routes, &replaced);
	if (replaced.restricted.n) {
		/* The first search has skipped public services until it found a restriction. */
		replaced_find(&x, &routes, &replaced);
		/* What a path lacks depends on the routes that the wider paths have got. */
		qsort(replaced.restricted.v, replaced.restricted.n, sizeof *replaced.restricted.v,
		      path_length_compare);
	}
	LIST_EACH (current, &replaced.restricted)
		wildcards_expand(&x, &routes, current);
	LIST_EACH (current, &replaced.open)
		wildcards_expand(&x, &routes, current);
	proxy_routes_done(&routes);
	(void)proxy_routes_read(&to->labels, &routes, NULL);
	LIST_EACH (r, &routes)
		claims_restrict(&x, r);
	LIST_EACH (current, &replaced.restricted)
		parts_restrict(&x, current);
	conflicts_close(&x, &replaced.restricted);
}
