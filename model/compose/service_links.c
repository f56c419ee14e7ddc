/*
 * A service's `container_name`, `links` and `external_links`.
 *
 * On a single host these keys give containers further DNS names, so they become network aliases.
 * The alias of a link is known only to the service that has the link, whereas a network alias is
 * known to the whole network. A link is therefore refused if its alias also names another service.
 */
#include <string.h>

#include "base/mem.h"
#include "base/str.h"
#include "model/compose/stack_impl.h"
#include "model/service/depends.h"

/* One entry of `links`: "SERVICE[:ALIAS]". */
struct link {
	char *service;
	const char *alias; /* borrowed */
};

static void link_done(struct link *l)
{
	free(l->service);
}

static struct link link_of(const struct compose_node *n)
{
	const char *text = str_or_empty(n->text), *colon = strchr(text, ':');

	return (struct link){xstrndup(text, strcspn(text, ":")), colon ? colon + 1 : text};
}

static bool alias_is_listed(const struct network_attachment *a, const char *name)
{
	STRS_EACH (alias, &a->aliases)
		if (strcasecmp(alias, name) == 0)
			return true;
	return false;
}

static void alias_add(struct network_attachment *a, const char *name)
{
	if (!network_is_predefined(a->target) && !alias_is_listed(a, name))
		strs_add(&a->aliases, name);
}

/* As in Compose, a link is also a dependency, unless the file states one itself. */
static void links_depend(struct compose_project *p, struct service_maker *m)
{
	const struct compose_node *links = compose_get(m->node, "links");
	const struct compose_node *services = compose_get(p->root, "services");
	auto_node *implied = NULL;

	if (!links || compose_is_default(links, NULL))
		return;
	if (links->type != COMPOSE_LIST) {
		compose_problem(p, links, "links must be a list");
		return;
	}
	implied = compose_new(COMPOSE_MAP, links);
	for (size_t i = 0; i < links->n; i++) {
		CLEANUP(link_done) struct link l = link_of(links->v[i]);

		if (!*l.service || !*l.alias || strchr(l.alias, ':'))
			compose_problem(p, links->v[i], "links: an entry must be SERVICE[:ALIAS]");
		else if (!compose_get(services, l.service))
			compose_problem(p, links->v[i],
					"links: there is no service %.60s (or it belongs to an "
					"inactive profile)",
					l.service);
		else if (!compose_get(compose_get(m->node, "depends_on"), l.service))
			compose_put(implied, l.service, compose_new(COMPOSE_NULL, links->v[i]));
	}
	if (!depends_is_set(m->spec))
		stack_depends(p, implied, m);
}

/* Without an alias, such a link changes nothing: the name resolves in any shared network. */
static void external_links_check(struct compose_project *p, const struct service_maker *m)
{
	const struct compose_node *links = compose_get(m->node, "external_links");

	if (links && links->type != COMPOSE_LIST && !compose_is_default(links, NULL))
		compose_problem(p, links, "external_links must be a list");
	for (size_t i = 0; links && i < links->n; i++) {
		CLEANUP(link_done) struct link l = link_of(links->v[i]);

		if (strcmp(l.service, l.alias) != 0 || stack_network_mode(m->node))
			compose_problem(
				p, links->v[i],
				"external_links is not supported with an alias or with "
				"network_mode: share an external network with %.60s, and give "
				"it the alias there",
				l.service);
	}
}

void stack_service_names(struct compose_project *p, struct service_maker *m)
{
	auto_free char *name = NULL;

	compose_text(p, compose_get(m->node, "container_name"), &name);
	if (str_is_set(name))
		LIST_EACH (a, &m->spec->task.networks)
			alias_add(a, name);
	links_depend(p, m);
	external_links_check(p, m);
}

static bool service_is_on(const struct service_spec *spec, const char *network)
{
	LIST_EACH (a, &spec->task.networks)
		if (strcmp(a->target, network) == 0)
			return !network_is_predefined(network);
	return false;
}

/*
 * Returns an attachment of `to` that `from` can reach, or NULL. It prefers the stack's own
 * networks, in which other stacks do not see an alias.
 */
static struct network_attachment *
shared_attachment(const struct stack *s, const struct service_spec *from, struct service_spec *to)
{
	struct network_attachment *ret = NULL;

	LIST_EACH (a, &to->task.networks)
		if (service_is_on(from, a->target) &&
		    (!ret || strs_has(&s->external_networks, ret->target)))
			ret = a;
	return ret;
}

typedef void (*link_fn)(struct compose_project *p, struct stack *s, const struct compose_node *n,
			const struct service_spec *from, struct service_spec *to);

static void link_apply(struct compose_project *p, struct stack *s, const struct compose_node *n,
		       const struct service_spec *from, struct service_spec *to)
{
	CLEANUP(link_done) struct link l = link_of(n);
	struct network_attachment *a = shared_attachment(s, from, to);

	if (a)
		alias_add(a, l.alias);
	else
		compose_problem(p, n,
				"links is not supported without a shared network: list one under "
				"networks, here and in %.60s",
				l.service);
}

static void link_check(struct compose_project *p, struct stack *s, const struct compose_node *n,
		       const struct service_spec *from, struct service_spec *to)
{
	CLEANUP(link_done) struct link l = link_of(n);

	LIST_EACH (other, &s->services)
		LIST_EACH (a, &other->task.networks)
			if (other != to && alias_is_listed(a, l.alias) &&
			    service_is_on(from, a->target) && strcmp(l.alias, l.service) != 0)
				compose_problem(p, n,
						"links: %.60s would also lead to the service %s, "
						"because an alias applies to the whole network %s; "
						"use another alias",
						l.alias, other->name, a->target);
}

/* The stack's services must still be in the order of the file. */
static void links_each(struct compose_project *p, struct stack *s, link_fn fn)
{
	const struct compose_node *all = compose_get(p->root, "services");

	for (size_t from = 0; from < s->services.n; from++) {
		const struct compose_node *links = compose_get(all->v[from], "links");

		for (size_t i = 0; links && links->type == COMPOSE_LIST && i < links->n; i++) {
			CLEANUP(link_done) struct link l = link_of(links->v[i]);

			for (size_t to = 0; to < s->services.n; to++)
				if (strcmp(all->v[to]->key, l.service) == 0)
					fn(p, s, links->v[i], &s->services.v[from],
					   &s->services.v[to]);
		}
	}
}

void stack_links_apply(struct compose_project *p, struct stack *s)
{
	links_each(p, s, link_apply);
	links_each(p, s, link_check);
}
