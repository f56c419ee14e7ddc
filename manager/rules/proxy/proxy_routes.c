/*
 * Derives the proxy's nodes and routes from the store. See proxy_routes.h.
 */
#include "manager/rules/proxy/proxy_routes.h"

#include <errno.h>
#include <string.h>

#include "base/limits/swarm/routes.h"
#include "manager/rules/proxy/route_serving.h"
#include "manager/store/store_index.h"
#include "model/proxy/users.h"
#include "model/swarm/access/grant.h"
#include "model/proxy/acme_dns.h"
#include "model/proxy/route_change.h"
#include "model/swarm/service.h"
#include "model/value/labels.h"
#include "model/value/proxy/route_label.h"
#include "scheduler/constraint.h"

#define REDIRECTS_MAX 8 /* routes can redirect in a circle */

const struct proxy_settings *proxy_enabled(const struct store *s)
{
	const struct swarm_proxy *p = store_proxy(s);

	return p && p->spec.enabled ? &p->spec : NULL;
}

int64_t proxy_paused_since(const struct store *s, const char *service)
{
	const struct site_pause *p = store_pause(s, service);

	return p ? p->since : 0;
}

bool proxy_node_selected(const struct store *s, const struct node *n)
{
	const struct proxy_settings *settings = proxy_enabled(s);
	struct constraints parsed;
	bool matches;

	if (!settings || !n || constraints_parse(&settings->constraints, &parsed, NULL) < 0)
		return false;
	matches = constraints_match(&parsed, n);
	constraints_done(&parsed);
	return matches;
}

static const char *ui_host(const struct store *s)
{
	const struct swarm_proxy *p = store_proxy(s);

	return p ? p->spec.ui_host : NULL;
}

bool proxy_secret_is_dns(const struct store *s, const struct object *o)
{
	const struct swarm_proxy *p = o->kind == KIND_SECRET ? store_proxy(s) : NULL;

	return p && (dns_zones_use(&p->spec.acme.dns, object_name(o)) ||
		     dns_zones_use(&p->spec.dns_records, object_name(o)));
}

bool proxy_host_is_ui(const struct store *s, const char *host)
{
	return strcmp(str_or_empty(ui_host(s)), host) == 0;
}

static bool is_older(const struct object *a, const struct object *b)
{
	return a->created != b->created ? a->created < b->created : strcmp(a->id, b->id) < 0;
}

const struct service *proxy_claim_owner(const struct store *s, const char *host, const char *path,
					const char *self)
{
	const struct service *other, *owner = NULL;
	struct store_search w;

	store_search_start(&w, s, store_range_route(host, path));
	while ((other = store_search_next(&w)))
		if (strcmp(other->o.id, str_or_empty(self)) != 0 &&
		    (!owner || is_older(&other->o, &owner->o)) &&
		    route_labels_claim(&other->spec.labels, host, path))
			owner = other;
	return owner;
}

const struct service *service_serving(const struct store *view, const char *host, const char *path)
{
	auto_free char *wildcard = wildcard_of(host), *prefix = xstrdup(path);
	const char *name = proxy_claim_owner(view, host, NULL, NULL) ? host : wildcard;
	const struct service *s;

	do
		s = proxy_claim_owner(view, name, prefix, NULL);
	while (!s && route_path_shorten(prefix));
	return s;
}

/* Returns the host to which the request is redirected, or NULL. The caller frees it. */
static char *redirect_target(const struct store *view, const char *host, const char *path)
{
	const struct service *s = service_serving(view, host, path);
	auto_free char *wildcard = wildcard_of(host);
	const struct proxy_route *r;
	auto_routes routes = {0};

	if (s && route_label_exists(&s->spec.labels, HTTP_REDIRECT_LABEL, NULL))
		(void)proxy_routes_read(&s->spec.labels, &routes, NULL);
	r = route_serving(&routes, host, path);
	return r && strs_has(&r->redirects, proxy_route_has_host(r, host) ? host : wildcard)
		       ? xstrdup(r->hosts.v[0])
		       : NULL;
}

char *host_followed(const struct store *view, const char *host, const char *path)
{
	char *last = xstrdup(host), *next;

	for (int i = 0; i < REDIRECTS_MAX && (next = redirect_target(view, last, path)); i++) {
		free(last);
		last = next;
	}
	return last;
}

static int ui_route_get(const struct store *s, struct proxy_route *ret)
{
	if (!ui_host(s))
		return 0;
	ret->id = xstrdup(ROUTE_UI);
	ret->name = xstrdup(ROUTE_UI);
	ret->path = xstrdup("/");
	ret->timeout_ms = ret->idle_timeout_ms = LIMIT_ROUTE_TIMEOUT_S * 1000u;
	strs_add(&ret->hosts, ui_host(s));
	return 1;
}

static int claims_check(const struct store *s, const struct service *service,
			const struct proxy_route *r, struct err *e)
{
	const char *host;

	for (size_t i = 0; (host = proxy_route_host(r, i)); i++) {
		const struct service *owner = proxy_claim_owner(s, host, r->path, service->o.id);

		if (proxy_host_is_ui(s, host) || (owner && is_older(&owner->o, &service->o)))
			return err_set(e, -EEXIST, "%s%s already belongs to %s", host, r->path,
				       proxy_host_is_ui(s, host) ? "the web UI"
								 : "an older service");
	}
	return 0;
}

int proxy_route_get(const struct store *s, const char *id, struct proxy_route *ret, struct err *e)
{
	auto_free char *service_id = route_id_service(id);
	const struct service *service = store_service(s, service_id);
	auto_routes routes = {0};

	if (strcmp(id, ROUTE_UI) == 0)
		return ui_route_get(s, ret);
	if (!service || service->pending_delete)
		return 0;
	if (proxy_routes_read(&service->spec.labels, &routes, e) < 0)
		return -EINVAL;
	LIST_EACH (r, &routes) {
		if (strcmp(route_id_name(r->id), route_id_name(id)) != 0)
			continue;
		if (claims_check(s, service, r, e) < 0)
			return -EEXIST;
		table_copy(&proxy_route_table, ret, r);
		str_set(&ret->id, id);
		ret->name = xstrdup(service->spec.name);
		return 1;
	}
	return 0;
}

void proxy_service_routes(const struct service *service, struct strs *ret)
{
	auto_routes routes = {0};

	if (!service)
		strs_add(ret, ROUTE_UI);
	else if (proxy_routes_read(&service->spec.labels, &routes, NULL) < 0)
		strs_add(ret, service->o.id);
	for (size_t i = 0; service && i < routes.n; i++)
		*LIST_ADD(ret) = route_id_make(service->o.id, route_id_name(routes.v[i].id));
}

static bool share_stack(const struct strmap *a, const struct strmap *b)
{
	return strcmp(str_or_empty(strmap_get(a, LABEL_STACK)),
		      str_or_empty(strmap_get(b, LABEL_STACK))) == 0;
}

const struct secret *proxy_route_secret(const struct store *s, const struct strmap *labels,
					const char *name)
{
	auto_free char *scoped =
		xasprintf("%s_%s", str_or_empty(strmap_get(labels, LABEL_STACK)), name);
	const struct secret *own = (const struct secret *)store_named(s, KIND_SECRET, scoped);

	if (own && share_stack(labels, &own->spec.labels))
		return own;
	return (const struct secret *)store_named(s, KIND_SECRET, name);
}

int proxy_route_users(const struct store *s, struct proxy_route *r, struct err *e)
{
	struct err why = ERR_INIT;
	auto_free char *key = NULL;
	const struct secret *secret;

	if (!r->auth)
		return 0;
	secret = (const struct secret *)store_named(s, KIND_SECRET, r->auth);
	key = route_key(route_id_name(r->id), HTTP_AUTH_LABEL);
	if (!secret)
		return err_set(e, -ENOENT, "label %s: secret %.80s not found", key, r->auth);
	if (route_users_parse(&secret->spec.data, &r->users, &why) < 0)
		return err_set(e, -EINVAL, "label %s: secret %s: %s", key, r->auth, why.msg);
	return 0;
}

void proxy_route_ids(const struct store *s, struct strs *ret)
{
	const struct service *service;
	struct store_search w;

	if (ui_host(s))
		strs_add(ret, ROUTE_UI);
	store_search_start(&w, s, store_range_all(KIND_SERVICE, INDEX_ROUTED));
	while ((service = store_search_next(&w)))
		strs_add(ret, service->o.id);
}

bool proxy_host_needs_certificate(const struct store *s, const char *host)
{
	const struct service *service;
	struct store_search w;

	store_search_start(&w, s, store_range_route(host, NULL));
	while ((service = store_search_next(&w))) {
		auto_routes routes = {0};

		if (!service->pending_delete)
			(void)proxy_routes_read(&service->spec.labels, &routes, NULL);
		LIST_EACH (r, &routes)
			if (r->https != ROUTE_HTTPS_OFF && proxy_route_has_host(r, host) &&
			    claims_check(s, service, r, NULL) == 0)
				return true;
	}
	return proxy_host_is_ui(s, host);
}

int proxy_published_check(const struct store *s, const struct service_spec *spec, struct err *e)
{
	const struct proxy_settings *settings = spec->endpoint ? proxy_enabled(s) : NULL;

	if (!settings)
		return 0;
	/* With constraints, a port in host mode may be on other nodes than the proxy. */
	LIST_EACH (p, &spec->endpoint->ports)
		if (p->protocol == PORT_TCP &&
		    (p->published == settings->http_port || p->published == settings->https_port) &&
		    (p->mode != PUBLISH_HOST || !settings->constraints.n))
			return err_set(e, -EINVAL,
				       "port '%u' is already in use by the proxy; use the "
				       "label " HTTP_HOST_LABEL " instead, or publish another port",
				       p->published);
	return 0;
}

/* Returns whether another stack may have begun to use the host since the service's update. */
static bool host_has_moved(const struct store *s, const struct service *service, const char *host)
{
	const struct service *other;
	struct store_search w;

	if (route_labels_claim(&service->spec.labels, host, NULL))
		return false;
	for (store_search_start(&w, s, store_range_route(host, NULL));
	     (other = store_search_next(&w));)
		if (other->spec_version >= service->spec_version &&
		    !share_stack(&other->spec.labels, &service->spec.labels) &&
		    route_labels_claim(&other->spec.labels, host, NULL))
			return true;
	return false;
}

static bool route_is_lost(const struct store *s, const struct service *service,
			  struct proxy_route *r)
{
	const char *host;

	for (size_t i = 0; (host = proxy_route_host(r, i)); i++)
		if (proxy_host_is_ui(s, host) ||
		    proxy_claim_owner(s, host, r->path, service->o.id) ||
		    host_has_moved(s, service, host))
			return true;
	return proxy_route_users(s, r, NULL) < 0;
}

/* Gives the route `r` in `to` the labels of `old` in `from` that describe the tasks' version. */
static void target_labels_copy(struct strmap *to, const struct proxy_route *r,
			       const struct strmap *from, const struct proxy_route *old)
{
	static const char *const of_tasks[] = {HTTP_PORT_LABEL, HTTP_PROTOCOL_LABEL};

	for (size_t i = 0; i < ARRAY_LEN(of_tasks); i++) {
		const char *value = route_label_get(from, route_id_name(old->id), of_tasks[i]);
		auto_free char *key = route_key(route_id_name(r->id), of_tasks[i]);

		if (value)
			strmap_set(to, key, value);
		else
			strmap_remove(to, key);
	}
}

bool proxy_route_keep(const struct store *s, struct service *service)
{
	struct strmap *previous = &service->previous_spec->labels;
	CLEANUP(strmap_done) struct strmap kept = {0};
	auto_routes routes = {0}, current = {0};
	bool lost = false;

	if (!route_labels_equal(previous, &service->spec.labels))
		(void)proxy_routes_read(previous, &routes, NULL);
	LIST_EACH (r, &routes)
		lost |= route_is_lost(s, service, r);
	if (!lost)
		return false;
	route_labels_copy(&kept, &service->spec.labels);
	(void)proxy_routes_read(&kept, &current, NULL);
	LIST_EACH (r, &current) {
		const struct proxy_route *old = route_predecessor(&routes, &current, r);

		if (old)
			target_labels_copy(&kept, r, previous, old);
	}
	route_labels_copy(previous, &kept);
	return true;
}
