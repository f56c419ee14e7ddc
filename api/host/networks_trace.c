/*
 * POST /networks/trace.
 *
 * The engine performs the trace. On a manager, this file adds what only the store knows: names, and
 * why tasks get no traffic.
 */
#include <string.h>

#include "agent/engine/engine_trace.h"
#include "api/engine_api.h"
#include "api/error.h"
#include "api/host/networks.h"
#include "api/query.h"
#include "base/limits/network/balancer.h"
#include "model/wire/frontend.h"

static char *trace_name_of(void *arg, const char *id)
{
	const struct api_req *r = arg;
	const struct store *store = networks_store(r->ctx);
	const struct node *n = store ? store_node(store, id) : NULL;
	const struct task *t = store ? store_task(store, id) : NULL;
	const struct service *s = t ? store_service(store, str_or_empty(t->service)) : NULL;

	if (n)
		return xstrdup(n->description.hostname);
	return s ? task_container_name(s->spec.name, t) : NULL;
}

/* Returns the ID of the service with that name, ID or virtual IP, or NULL. */
static const char *target_service_find(const struct store *store, const struct trace_target *target)
{
	const struct object *named;
	const struct service *s;
	struct net_prefix address;
	struct store_walk w;

	if (!target->ip.family) {
		named = store_named(store, KIND_SERVICE, target->name);
		s = named ? (const struct service *)named : store_service(store, target->name);
		return s ? s->o.id : NULL;
	}
	for (store_walk_kind(&w, store, KIND_SERVICE); (s = store_walk_next(&w));)
		LIST_EACH (vip, &s->endpoint.vips)
			if (net_prefix_parse(str_or_empty(vip->address), &address) == 0 &&
			    net_ip_equal(&address.ip, &target->ip))
				return s->o.id;
	return NULL;
}

static void idle_task_report(struct trace_way *way, const struct service *s, const struct task *t,
			     const struct node *n)
{
	auto_free char *name = task_container_name(s->spec.name, t);
	const char *why = task_no_traffic(s, t, n);

	if (!why)
		why = str_is_set(t->status.err) ? t->status.err : task_state_name(t->status.state);
	trace_finding_add(way, "tasks", TRACE_NOTE, "%s receives no traffic: %s", name, why);
}

static void service_way_add(struct trace_report *report, const struct store *store,
			    const struct service *s)
{
	struct trace_way *way = LIST_ADD(&report->ways);
	const struct node *serving = NULL;
	const struct task *t;
	struct store_walk w;
	size_t all = 0, good = 0;

	way->title = xasprintf("Service %s, as the managers see it", s->spec.name);
	for (store_walk_service_tasks(&w, store, s->o.id); (t = store_walk_next(&w));) {
		const struct node *n = store_node(store, str_or_empty(t->node));

		if (task_is_over(t))
			continue;
		all++;
		if (task_takes_traffic(s, t, n) && !t->status.paused) {
			good++;
			serving = n;
		} else if (way->hops.n < LIMIT_TRACE_TASKS) {
			idle_task_report(way, s, t, n);
		}
	}
	trace_finding_add(way, "tasks", good ? TRACE_OK : TRACE_FAILED,
			  "%zu of %zu receive traffic", good, all);
	if (!serving) {
		trace_advise(way, "see `shoal service ps %s`", s->spec.name);
	} else if (report->ways.n == 1) {
		trace_finding_add(way, "probe", TRACE_UNCHECKED,
				  "any path, because this node has no container in the service's "
				  "networks and no matching published port");
		trace_advise(way, "trace on the client's node, or on %s, which has a task",
			     str_or_empty(serving->description.hostname));
	}
}

static void trouble_way_add(struct trace_report *report, struct api_swarm *swarm)
{
	struct swarm_status status = {0};
	struct trace_way *way;

	swarm->status(swarm->arg, &status);
	if (!str_is_set(status.error))
		return;
	way = LIST_ADD(&report->ways);
	way->title = xstrdup("This node");
	trace_finding_add(way, "managers", TRACE_NOTE, "its tables may be out of date: %s",
			  status.error);
}

static const char *target_text(const struct api_req *r)
{
	return str_or_empty(http_query_get(r->query, "target"));
}

static void report_send(struct api_req *r, struct trace_report *report)
{
	const struct store *store = networks_store(r->ctx);
	const struct service *s =
		store ? store_service(store, str_or_empty(report->service)) : NULL;

	if (s)
		service_way_add(report, store, s);
	if (!report->ways.n) {
		api_reply_fail(r, -ENOENT,
			       "this node knows no service, container address or published port "
			       "%s; a node knows a network only while it has a container in it, so "
			       "run the trace on the client's node",
			       target_text(r));
		return;
	}
	trouble_way_add(report, r->ctx);
	report->verdict = trace_evaluate(report);
	api_reply_table(r, 200, &trace_report_table, report);
}

/* At shutdown, the swarm is freed before the engine ends its traces, so do not touch it. */
static void network_traced(void *arg, struct trace_report *report)
{
	struct api_req *r = arg;

	if (http_req_is_gone(r->http))
		api_reply_empty(r, 503);
	else
		report_send(r, report);
}

static void network_trace(struct api_req *r)
{
	struct api_swarm *swarm = r->ctx;
	const struct store *store = networks_store(swarm);
	struct engine_trace request = {.name_of = trace_name_of, .done = network_traced, .arg = r};
	int rc = trace_target_parse(target_text(r), &request.target, &r->err);

	request.from = http_query_get(r->query, "from");
	if (rc == 0 && store)
		request.service = target_service_find(store, &request.target);
	if (rc < 0 || engine_network_trace(swarm->engine, &request, &r->err) < 0)
		api_reply_error(r, &r->err);
}

void api_trace_add(struct api_router *r, struct api_swarm *swarm)
{
	static const struct api_route route = {"POST", "/networks/trace", network_trace,
					       API_BODY_NONE, NULL};

	api_router_add(r, &route, 1, swarm);
}
