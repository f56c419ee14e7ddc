/*
 * A service's `depends_on`.
 *
 * It becomes the label that makes the managers delay the service's tasks (model/service/depends.h).
 * This file also rejects cycles and conditions that can never be met, and sorts the stack's
 * services so that dependencies are created first.
 *
 * A one-shot is a service without deploy.mode whose completion another one waits for. It becomes a
 * job, because an update of a replicated service fails when a task exits.
 */
#include <string.h>

#include "base/hash.h"
#include "base/limits/swarm/service.h"
#include "base/mem.h"
#include "model/compose/stack_impl.h"
#include "model/host/probe_labels.h"
#include "model/service/depends.h"
#include "model/value/labels.h"

#define MAKER(data) ((struct service_maker *)(data))

struct request {
	enum depend_condition condition;
	bool required;
	bool restart;
};

static STACK_KEY(request_condition)
{
	struct request *w = data;

	if (n->type != COMPOSE_TEXT || depend_condition_parse(n->text, &w->condition) < 0)
		compose_problem(p, n,
				"condition must be service_started, service_healthy or "
				"service_completed_successfully");
}

static STACK_KEY(request_required)
{
	compose_bool(p, n, &((struct request *)data)->required);
}

static STACK_KEY(request_restart)
{
	compose_bool(p, n, &((struct request *)data)->restart);
}

static void depends_request_read(struct compose_project *p, const struct compose_node *n,
				 struct request *w)
{
	static const struct compose_key keys[] = {
		{.name = "condition", .fn = request_condition},
		{.name = "required", .fn = request_required},
		{.name = "restart", .fn = request_restart},
	};

	*w = (struct request){.required = true};
	compose_keys(p, n, keys, ARRAY_LEN(keys), w);
}

/* Adds one dependency. An optional dependency that is not in the project is skipped. */
static void request_add(struct compose_project *p, const struct compose_node *n,
			struct service_maker *m)
{
	const struct compose_node *services = compose_get(p->root, "services");
	char *longer;
	struct request w;

	depends_request_read(p, n, &w);
	if (!compose_get(services, n->key)) {
		if (w.required)
			compose_problem(p, n,
					"depends_on: there is no service %s (or it belongs to an "
					"inactive profile)",
					n->key);
		return;
	}
	longer = xasprintf("%s%s%s_%s:%s%s", str_or_empty(m->depends), m->depends ? "," : "",
			   m->stack->name, n->key, depend_condition_name(w.condition),
			   w.required ? "" : ":optional");
	free(m->depends);
	m->depends = longer;
	if (w.restart)
		*LIST_ADD(&m->stack->followers) = (struct compose_follower){
			xstrdup(m->spec->name), xasprintf("%s_%s", m->stack->name, n->key)};
}

STACK_KEY(stack_depends)
{
	if (n->type != COMPOSE_MAP) {
		compose_problem(p, n, "depends_on must be a list or a map");
		return;
	}
	if (n->n > LIMIT_DEPENDS) {
		compose_problem(p, n, "a service can depend on at most %u others", LIMIT_DEPENDS);
		return;
	}
	for (size_t i = 0; i < n->n; i++)
		request_add(p, n->v[i], MAKER(data));
}

/* The stack's dependency graph */

enum mark { UNSEEN, OPEN, DONE };

struct vertex {
	struct service_spec *spec;
	struct depends depends;
	const struct compose_node *at;
	bool has_mode;
	enum mark mark;
	struct vertex *from; /* parent in the depth-first search */
	UT_hash_handle hh;
};

struct graph {
	struct compose_project *p;
	struct vertex *v; /* in file order */
	size_t n;
	struct vertex *by_name;
	struct service_spec *sorted;
	size_t n_sorted;
	struct strs *awaited;
	struct strs one_shots;
};

static struct vertex *vertex_find(const struct graph *g, const char *name)
{
	struct vertex *v;

	HASH_FIND(hh, g->by_name, name, strlen(name), v);
	return v;
}

static bool needs_replicated_mode(const struct service_spec *spec)
{
	for (const struct label *l = label_table; l->name; l++)
		if (l->mode == LABEL_MODE_REPLICATED && label_is_active(l, &spec->labels))
			return true;
	return service_replicas(spec) == 0;
}

/* As in Compose, a one-shot is not restarted unless the file asks for that. */
static void one_shots_find(struct graph *g, const struct vertex *v)
{
	for (size_t i = 0; i < v->depends.n; i++) {
		const struct vertex *other = vertex_find(g, v->depends.v[i].service);
		struct service_spec *spec;

		if (!other || v->depends.v[i].condition != DEPEND_COMPLETED ||
		    strs_has(g->awaited, other->spec->name))
			continue;
		spec = other->spec;
		strs_add(g->awaited, spec->name);
		if (other->has_mode)
			continue;
		if (!spec->task.restart) {
			spec->task.restart = xcalloc(1, sizeof *spec->task.restart);
			spec->task.restart->condition = RESTART_NONE;
		}
		if (!needs_replicated_mode(spec))
			strs_add(&g->one_shots, spec->name);
	}
}

static void one_shot_convert(struct compose_project *p, struct service_spec *spec)
{
	struct service_mode *m = &spec->mode;
	uint64_t n = service_replicas(spec);

	if (spec->update || spec->rollback)
		compose_warn(
			p, NULL,
			"update_config and rollback_config of %s are ignored if it runs as a job",
			spec->name);
	table_free(&update_config_table, TAKE_PTR(spec->update));
	table_free(&update_config_table, TAKE_PTR(spec->rollback));
	table_done(&service_mode_table, m);
	m->replicated_job = xcalloc(1, sizeof *m->replicated_job);
	m->replicated_job->max_concurrent = xmemdup(&n, sizeof n);
	m->replicated_job->total_completions = xmemdup(&n, sizeof n);
}

/* Reports conditions that the dependency `other` can never meet. */
static void goal_check(struct graph *g, const struct vertex *v, const struct depend *d,
		       const struct service_spec *other)
{
	const struct healthcheck *h = other->task.container->healthcheck;
	struct restart_rules rules;

	restart_rules_of(&other->task, &rules);
	if (d->condition == DEPEND_COMPLETED && !service_is_job(other) &&
	    rules.condition == RESTART_ANY)
		compose_problem(g->p, v->at,
				"depends_on: %s never completes, because it is restarted whenever "
				"it exits; set its deploy.mode to replicated-job, or its "
				"restart_policy condition to none or on-failure",
				other->name);
	if (d->condition == DEPEND_HEALTHY && service_is_job(other))
		compose_problem(
			g->p, v->at,
			"depends_on: %s is a job; use the condition service_completed_successfully",
			other->name);
	if (d->condition == DEPEND_HEALTHY && h && h->test.n && strcmp(h->test.v[0], "NONE") == 0 &&
	    !probe_is_labelled(&other->task.container->labels, PROBE_READINESS))
		compose_problem(g->p, v->at,
				"depends_on: the health check of %s is disabled; use the condition "
				"service_started",
				other->name);
}

static void cycle_report(struct graph *g, const struct vertex *v, const struct vertex *end)
{
	auto_free char *text = xasprintf("%s -> %s", v->spec->name, end->spec->name);

	for (const struct vertex *at = v; at != end; at = at->from) {
		char *longer = xasprintf("%s -> %s", at->from->spec->name, text);

		free(text);
		text = longer;
	}
	compose_problem(g->p, end->at, "depends_on: dependency cycle: %.400s", text);
}

/* Topological sort by depth-first search. LIMIT_COMPOSE_SERVICES bounds the recursion. */
static void depends_visit(struct graph *g, struct vertex *v)
{
	v->mark = OPEN;
	for (size_t i = 0; i < v->depends.n; i++) {
		struct vertex *other = vertex_find(g, v->depends.v[i].service);

		if (!other)
			continue;
		goal_check(g, v, &v->depends.v[i], other->spec);
		if (other->mark == OPEN) {
			cycle_report(g, v, other);
		} else if (other->mark == UNSEEN) {
			other->from = v;
			depends_visit(g, other);
		}
	}
	v->mark = DONE;
	g->sorted[g->n_sorted++] = *v->spec;
}

void stack_depends_check(struct compose_project *p, struct stack *s)
{
	const struct compose_node *all = compose_get(p->root, "services");
	struct graph g = {.p = p, .n = s->services.n, .awaited = &s->awaited};
	struct err e = ERR_INIT;

	g.v = xcalloc(g.n + 1, sizeof *g.v);
	g.sorted = xcalloc(g.n + 1, sizeof *g.sorted);
	for (size_t i = 0; i < g.n; i++) {
		struct vertex *v = &g.v[i];
		const struct compose_node *node =
			compose_get(all, s->services.v[i].name + strlen(s->name) + 1);

		v->spec = &s->services.v[i];
		v->has_mode = compose_get(compose_get(node, "deploy"), "mode") != NULL;
		v->at = compose_get(node, "depends_on") ? compose_get(node, "depends_on") : node;
		if (depends_read(v->spec, &v->depends, &e) < 0)
			compose_problem(p, node, "%s", err_text(&e));
		HASH_ADD_KEYPTR(hh, g.by_name, v->spec->name, strlen(v->spec->name), v);
	}
	for (size_t i = 0; i < g.n; i++)
		one_shots_find(&g, &g.v[i]);
	for (size_t i = 0; i < g.n; i++)
		if (g.v[i].mark == UNSEEN)
			depends_visit(&g, &g.v[i]);
	HASH_CLEAR(hh, g.by_name);
	if (g.n)
		memcpy(s->services.v, g.sorted, g.n * sizeof *g.sorted);
	LIST_EACH (spec, &s->services)
		if (strs_has(&g.one_shots, spec->name)) {
			table_copy(&service_spec_table, LIST_ADD(&s->one_shots), spec);
			one_shot_convert(p, spec);
		}
	strs_done(&g.one_shots);
	for (size_t i = 0; i < g.n; i++)
		depends_done(&g.v[i].depends);
	free(g.sorted);
	free(g.v);
}
