/*
 * Validates HTTP routes against the store. See control_route.h.
 */
#include "manager/control/proxy/control_route.h"

#include <string.h>

#include "base/str.h"
#include "manager/access/access.h"
#include "manager/rules/proxy/proxy_routes.h"
#include "manager/rules/proxy/route_restrictions.h"
#include "manager/rules/service/service_check.h"
#include "manager/store/store_index.h"
#include "model/proxy/users.h"
#include "model/swarm/stack/stack_record.h"
#include "model/value/labels.h"
#include "model/value/proxy/route_label.h"
#include "model/wire/network/frontend.h"

#define STACK_IMAGE_LABEL "com.docker.stack.image"

/* Returns the spec that the service has once the whole request is applied. */
static const struct service_spec *spec_after(const struct control *c, const struct service *s)
{
	if (c->stack)
		LIST_EACH (spec, &c->stack->services)
			if (strcmp(spec->name, s->spec.name) == 0)
				return spec;
	return &s->spec;
}

static int claim_check(const struct control *c, const char *host, const char *path,
		       const char *self, struct err *e)
{
	const struct service *other;
	struct store_search w;

	if (proxy_host_is_ui(c->view, host))
		return err_set(e, -EINVAL, "%s belongs to the web UI; choose another host", host);
	/* The winner of a conflict from an earlier release keeps its claim. */
	other = proxy_claim_owner(c->view, host, path, NULL);
	if (other && strcmp(other->o.id, str_or_empty(self)) == 0)
		return 0;
	store_search_start(&w, c->view, store_range_route(host, path));
	while ((other = store_search_next(&w))) {
		if (strcmp(other->o.id, str_or_empty(self)) == 0 ||
		    !route_labels_claim(&spec_after(c, other)->labels, host, path))
			continue;
		if (!access_sees(c->token, c->view, &other->o))
			return err_set(e, -EINVAL,
				       "%s%s belongs to a service outside this token's stacks; "
				       "choose another host or path",
				       host, path);
		return err_set(
			e, -EINVAL,
			"%s%s belongs to service %s; remove it there first, or choose another "
			"host or path",
			host, path, other->spec.name);
	}
	return 0;
}

static int route_auth_prepare(const struct control *c, struct service_spec *spec,
			      struct proxy_route *r, struct err *e)
{
	const struct secret *secret = proxy_route_secret(c->view, &spec->labels, r->auth);
	auto_free char *key = route_key(route_id_name(r->id), HTTP_AUTH_LABEL);

	if (!secret || !access_sees(c->token, c->view, &secret->o))
		return err_set(e, -EINVAL,
			       "label %s: secret %.80s not found; create it from the output of "
			       "`htpasswd -nB NAME`",
			       key, r->auth);
	strmap_set(&spec->labels, key, secret->spec.name);
	str_set(&r->auth, secret->spec.name);
	/* A stack has an empty placeholder for a secret whose own error it has reported. */
	return secret->spec.data.n ? proxy_route_users(c->view, r, e) : 0;
}

/* Warns if the first route of a host leaves paths unserved that a wildcard route has served. */
static void hidden_wildcard_warn(struct control *c, const char *host)
{
	auto_free char *wildcard = xasprintf("*%s", host + strcspn(host, "."));
	auto_free char *text = NULL;

	if (!proxy_claim_owner(c->view, wildcard, NULL, NULL) ||
	    proxy_claim_owner(c->view, host, NULL, NULL))
		return;
	text = xasprintf("the route for %s no longer serves any path of %s; to keep the other "
			 "paths, add that name to its label " HTTP_HOST_LABEL,
			 wildcard, host);
	strs_add(&c->answer->warnings, text);
}

static int route_prepare(struct control *c, struct service_spec *spec, const char *self,
			 struct proxy_route *r, struct err *e)
{
	auto_free char *prefix = route_key(route_id_name(r->id), HTTP_LABEL);
	const char *host;

	for (size_t i = 0; (host = proxy_route_host(r, i)); i++)
		if (claim_check(c, host, r->path, self, e) < 0)
			return err_wrap(e, "label %s.%s", prefix,
					i < r->hosts.n ? "host" : "redirect-from");
	if (r->auth && route_auth_prepare(c, spec, r, e) < 0)
		return -EINVAL;
	for (size_t i = 0; r->path[1] && (host = proxy_route_host(r, i)); i++)
		hidden_wildcard_warn(c, host);
	if (r->auth && r->https != ROUTE_HTTPS_REDIRECT)
		*LIST_ADD(&c->answer->warnings) =
			xasprintf("clients can send the passwords of %s.auth without encryption; "
				  "remove the label %s.https to prevent that",
				  prefix, prefix);
	return 0;
}

static int routes_prepare(struct control *c, struct service_spec *spec, const char *self,
			  struct err *e)
{
	auto_routes routes = {0};
	int rc = proxy_routes_read(&spec->labels, &routes, e);

	if (rc <= 0)
		return rc;
	LIST_EACH (r, &routes)
		if (route_prepare(c, spec, self, r, e) < 0)
			return -EINVAL;
	if (!proxy_enabled(c->view))
		strs_add(&c->answer->warnings,
			 "the label " HTTP_HOST_LABEL " has no effect while the proxy is off; run "
			 "`shoal proxy enable`");
	return 0;
}

/* Returns why the proxy cannot send requests to the tasks of a service with a route, or NULL. */
static const char *route_obstacle(const struct service_spec *spec)
{
	if (!labels_have_route(&spec->labels))
		return NULL;
	if (service_is_job(spec))
		return "a job cannot have a route; use the mode replicated or global";
	if (task_spec_on_host(&spec->task) ||
	    task_spec_on_host(
		    &(struct task_spec){.networks = {spec->networks.v, spec->networks.n}}))
		return "the proxy cannot reach tasks in the host network; remove that network";
	return NULL;
}

/* Calls service_spec_check() as if the spec had no route labels. */
static int unrouted_spec_check(struct service_spec *spec, struct err *e)
{
	struct strmap saved = {0};
	int rc;

	route_labels_copy(&saved, &spec->labels);
	route_labels_copy(&spec->labels, &(struct strmap){0});
	rc = service_spec_check(spec, e);
	route_labels_copy(&spec->labels, &saved);
	strmap_done(&saved);
	return rc;
}

int control_routed_spec_check(struct control *c, struct service_spec *spec, const char *self,
			      struct err *e)
{
	const struct service *old = self ? store_service(c->view, self) : NULL;
	bool unchanged = old && route_labels_equal(&old->spec.labels, &spec->labels);
	int rc = unchanged ? unrouted_spec_check(spec, e) : service_spec_check(spec, e);
	struct err why = ERR_INIT;

	if (rc == 0)
		rc = proxy_published_check(c->view, spec, e);
	if (rc < 0)
		return rc;
	if (route_obstacle(spec)) {
		(void)err_set(&why, -EINVAL, "label " HTTP_HOST_LABEL ": %s", route_obstacle(spec));
		unchanged = unchanged && route_obstacle(&old->spec);
	} else if (routes_prepare(c, spec, self, &why) == 0) {
		return 0;
	}
	if (!unchanged)
		return err_set(e, -EINVAL, "%s", why.msg);
	strs_add(&c->answer->warnings, why.msg);
	return 0;
}

bool control_routes_are_reassigned(const struct control *c, const struct strmap *labels)
{
	auto_routes routes = {0};
	const char *host;

	if (!c->stack || proxy_routes_read(labels, &routes, NULL) <= 0)
		return false;
	LIST_EACH (r, &routes)
		for (size_t i = 0; (host = proxy_route_host(r, i)); i++)
			LIST_EACH (spec, &c->stack->services)
				if (route_labels_claim(&spec->labels, host, r->path))
					return true;
	return false;
}

static void added_routes_keep(struct control *c, const struct service *s, struct service_spec *spec)
{
	if (!s->spec.routes_added || control_routes_are_reassigned(c, &s->spec.labels))
		return;
	route_labels_copy(&spec->labels, &s->spec.labels);
	spec->routes_added = true;
	*LIST_ADD(&c->answer->warnings) =
		xasprintf("service %s keeps labels that its file lacks (" HTTP_LABEL ".*): add "
			  "them to the file, or remove them with `shoal service update --label-rm`",
			  spec->name);
}

/*
 * Without `edits_stored`, a single update may be from Docker's `stack deploy`, or from a client
 * that scales the service or takes its site offline. It therefore gets exactly the routes that it
 * has, and they count as added only if they did before.
 */
void control_routes_redeploy(struct control *c, const struct service *s,
			     const struct control_request *r, struct service_spec *spec)
{
	bool edits = !c->stack && r->edits_stored;

	/* Only a stored spec has the mark already. */
	if (c->restored || spec->routes_added ||
	    (!c->stack && !strmap_get(&spec->labels, STACK_IMAGE_LABEL)))
		return;
	if (!route_labels(&spec->labels).n) {
		if (c->stack)
			added_routes_keep(c, s, spec);
	} else if (edits) {
		spec->routes_added = s->spec.routes_added || !route_labels(&s->spec.labels).n;
	} else if (!c->stack) {
		spec->routes_added =
			s->spec.routes_added && route_labels_equal(&s->spec.labels, &spec->labels);
	}
}

void control_routes_keep(const struct store *view, const struct routes_target *stack,
			 struct service_spec *spec, struct strs *warnings)
{
	CLEANUP(strmap_done) struct strmap before = {0};
	struct strmap after;

	route_labels_copy(&before, &spec->labels);
	route_restrictions_keep(view, stack, spec);
	after = route_labels(&spec->labels);
	LIST_EACH (l, &after)
		if (routes_are_restricted(&(struct strmap){l, 1}) &&
		    !str_same(l->value, strmap_get(&before, l->key)))
			*LIST_ADD(warnings) = xasprintf(
				"the route of service %s stays restricted by %s=%.200s; to open "
				"it, run `shoal service update --label-rm %s %s`",
				spec->name, l->key, l->value, l->key, spec->name);
}

int control_route_rotation_check(const struct control *c, const char *name,
				 const struct bytes *data, struct err *e)
{
	const struct service *s;
	struct store_search w;

	store_search_start(&w, c->view, store_range_text(KIND_SERVICE, INDEX_ROUTE_SECRET, name));
	while ((s = store_search_next(&w)))
		if (route_label_exists(&s->spec.labels, HTTP_AUTH_LABEL, name))
			break;
	if (s && route_users_parse(data, NULL, e) < 0)
		return err_wrap(e, "cannot rotate secret %s, which has the users of service %s",
				name, access_name(c->token, c->view, &s->o));
	return 0;
}
