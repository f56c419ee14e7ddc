/*
 * Indexes routed tasks by path address, and derives from them this node's paths and the proxy's
 * backends. See proxy_paths.h.
 */
#include "agent/network/overlay/proxy_paths.h"

#include <stdio.h>
#include <string.h>
#include <utlist.h>

#include "agent/engine/engine_backends.h"
#include "agent/network/overlay/balancer.h"
#include "agent/network/overlay/mesh_tasks.h"
#include "agent/network/overlay/overlay.h"
#include "agent/network/state/hostnet.h"
#include "base/limits/network/balancer.h"
#include "base/parse.h"
#include "model/host/proxy.h"

#define PATH_KEY_MAX (NET_IP_TEXT + sizeof ":65535")

struct proxy_path {
	char key[PATH_KEY_MAX];
	struct net_path_end address;
	struct net_path_end target;                 /* what the kernel has, for a local task */
	LIST_OF(const struct session_peer *) tasks; /* owned by the table */
	struct proxy_path *prev, *next;             /* in networks.paths_dirty, if `prev` is set */
	UT_hash_handle hh;
};

static bool task_is_routed(const struct session_peer *p)
{
	return p->routed && p->node_number && p->service_id;
}

static struct net_path_end path_key(const struct session_peer *task, char ret[PATH_KEY_MAX])
{
	const struct net_path_end address = net_path_address(task->task, task->node_number);
	char ip[NET_IP_TEXT];

	(void)snprintf(ret, PATH_KEY_MAX, "%s:%u", net_ip_format(&address.ip, ip), address.port);
	return address;
}

static struct proxy_path *path_find(const struct networks *nets, const struct session_peer *task)
{
	struct proxy_path *path;
	char key[PATH_KEY_MAX];

	if (!task_is_routed(task))
		return NULL;
	(void)path_key(task, key);
	HASH_FIND_STR(nets->paths, key, path);
	return path;
}

static void path_free(struct networks *nets, struct proxy_path *path)
{
	HASH_DEL(nets->paths, path); /* NOLINT(clang-analyzer-unix.Malloc): false positive */
	if (path->prev)
		DL_DELETE(nets->paths_dirty, path);
	free(path->tasks.v);
	free(path);
}

static void path_touch(struct networks *nets, struct proxy_path *path)
{
	if (path && !path->prev)
		DL_APPEND(nets->paths_dirty, path);
}

void proxy_paths_touch(struct networks *nets, const struct session_peer *task)
{
	path_touch(nets, path_find(nets, task));
}

void proxy_paths_entry(struct networks *nets, const struct session_peer *p, bool added)
{
	struct proxy_path *path = path_find(nets, p);
	size_t n = 0;

	if (p->frontend && p->frontend->routed)
		proxy_watch_touch(nets, p->task);
	if (!task_is_routed(p))
		return;
	if (!path) {
		path = xcalloc(1, sizeof *path);
		path->address = path_key(p, path->key);
		HASH_ADD_STR(nets->paths, key, path);
	}
	if (added)
		*LIST_ADD(&path->tasks) = p;
	LIST_EACH (task, &path->tasks) {
		proxy_watch_touch(nets, (*task)->service_id);
		if (added || *task != p)
			path->tasks.v[n++] = *task;
	}
	path->tasks.n = n;
	if (!n && !path->target.port)
		path_free(nets, path);
	else if (path->target.port || overlay_is_here(nets, p))
		path_touch(nets, path);
}

void proxy_paths_routed(struct networks *nets, bool routed)
{
	if (nets->paths_routed == routed)
		return;
	nets->paths_routed = routed;
	for (const struct proxy_path *path = nets->paths; path; path = path->hh.next)
		LIST_EACH (task, &path->tasks)
			proxy_watch_touch(nets, (*task)->service_id);
}

void proxy_paths_free(struct networks *nets)
{
	while (nets->paths)
		path_free(nets, nets->paths);
}

/* ---- This node's tasks ---- */

enum path_fault proxy_exposed_port(const struct container *c, uint16_t *ret)
{
	uint16_t found = 0, first, last;
	const char *protocol;

	STRS_EACH (key, &c->config.exposed_ports) {
		if (port_range_parse(key, &protocol, &first, &last) < 0 ||
		    strcmp(protocol, "/tcp") != 0)
			continue;
		if (found || first != last)
			return PATH_SEVERAL_PORTS;
		found = first;
	}
	if (!found)
		return PATH_NO_PORT;
	*ret = found;
	return PATH_OK;
}

enum path_fault proxy_path_port(const struct networks *nets, const struct session_peer *task,
				const struct container *c, uint16_t *ret)
{
	const struct proxy_path *path = path_find(nets, task);

	if (path && path->tasks.n > 1)
		return PATH_COLLISION;
	if (!task->route_port)
		return proxy_exposed_port(c, ret);
	*ret = (uint16_t)task->route_port;
	return PATH_OK;
}

enum path_fault proxy_path_probe_init(const struct net_sandbox *sandbox, const struct container *c,
				      struct net_path_probe *ret)
{
	const struct session_peer *task =
		overlay_table_find(mesh_network(sandbox->nets)->table, c->task);
	struct proxy_ports relayed = {0};
	enum path_fault fault;

	*ret = (struct net_path_probe){0};
	if (!task || !task->routed)
		return PATH_OK;
	fault = proxy_path_port(sandbox->nets, task, c, &ret->port);
	if (fault)
		return fault;
	(void)proxy_label_read(&c->config.labels, &relayed, NULL);
	ret->connects = !relayed.wanted; /* the relay accepts every connection */
	LIST_EACH (ep, &sandbox->eps) {
		const struct hostnet_subnet *subnet =
			(*ep)->gateway && hostnet_is((*ep)->net, "bridge")
				? hostnet_subnet_of((*ep)->net, &(*ep)->ip[0].ip)
				: NULL;

		if (!subnet)
			continue;
		ret->ip = (*ep)->ip[0].ip;
		ret->gateway = subnet->gateway.ip;
		return PATH_OK;
	}
	return PATH_NO_GATEWAY;
}

void proxy_paths_take(struct networks *nets, bool whole,
		      bool (*address)(struct networks *nets, const char *task, uint8_t family,
				      struct net_ip *ret),
		      struct net_paths *ret)
{
	struct proxy_path *path;

	for (path = nets->paths; whole && path; path = path->hh.next)
		if (path->tasks.n && overlay_is_here(nets, path->tasks.v[0]))
			path_touch(nets, path);
	while ((path = nets->paths_dirty)) {
		const struct session_peer *task = path->tasks.n ? path->tasks.v[0] : NULL;
		const struct container *c =
			task ? engine_container_of_task(nets->engine, task->task) : NULL;
		struct net_path_end is = {.port = path->target.port};

		DL_DELETE(nets->paths_dirty, path);
		path->prev = NULL;
		if (c && proxy_path_port(nets, task, c, &is.port) == PATH_OK)
			(void)address(nets, task->task, AF_INET, &is.ip);
		if (c && (is.port != path->target.port || !is.ip.family || !path->target.ip.family))
			mesh_route_check(nets, c);
		*LIST_ADD(ret) = (struct net_path){path->address, path->target, is};
		path->target = is;
		if (!task)
			path_free(nets, path);
	}
}

/* ---- The proxy's backends ---- */

/* The serving tasks of a service. The arrays are indexed by session_peer.canary. */
struct backend_totals {
	uint64_t sum[2], most[2]; /* of their weights */
	uint64_t percent;         /* the canaries' part */
	bool local;               /* one of them is on this node */
};

static uint64_t task_weight(const struct session_peer *task)
{
	return MIN_OF(MAX_OF(task->weight, 1u), (uint32_t)LIMIT_BALANCE_WEIGHT);
}

/* Returns the task's path if a proxy on this node can use it, or NULL. */
static const struct proxy_path *backend_path(const struct networks *nets,
					     const struct session_peer *task)
{
	const struct proxy_path *path = path_find(nets, task);
	const struct session_peer *node =
		overlay_table_find(mesh_network(nets)->table, str_or_empty(task->node));

	return path && path->tasks.n == 1 && (!node || overlay_is_reachable(nets, node)) ? path
											 : NULL;
}

static struct backend_totals backend_totals_of(const struct networks *nets,
					       const struct balanced *s)
{
	struct backend_totals t = {0};

	LIST_EACH (each, &s->tasks) {
		const struct session_peer *task = *each;

		if (!balanced_uses(s, task) || !backend_path(nets, task))
			continue;
		t.sum[task->canary] += task_weight(task);
		t.most[task->canary] = MAX_OF(t.most[task->canary], task_weight(task));
		t.percent = MAX_OF(t.percent, (uint64_t)MIN_OF(task->canary_weight, 100u));
		t.local |= overlay_is_here(nets, task);
	}
	return t;
}

/*
 * Returns the weight that gives the canaries their part, or 0 if the task's kind gets nothing. The
 * smaller kind gets whole weights if possible, so that only large ones are rounded.
 */
static uint32_t backend_weight(const struct backend_totals *t, const struct session_peer *task)
{
	const uint64_t unit[2] = {(100 - t->percent) * t->sum[true], t->percent * t->sum[false]};
	const uint64_t largest = MAX_OF(unit[false] * t->most[false], unit[true] * t->most[true]);
	const uint64_t least = MIN_OF(unit[false], unit[true]);
	uint64_t weight = task_weight(task), times, per = least;

	if (!t->sum[false] || !t->sum[true])
		return (uint32_t)weight;
	if (!least)
		return unit[task->canary] ? (uint32_t)weight : 0;
	times = ENGINE_BACKEND_WEIGHT_MAX * least / largest;
	if (!times) {
		times = ENGINE_BACKEND_WEIGHT_MAX;
		per = largest;
	}
	weight = (weight * unit[task->canary] * times + per / 2) / per;
	return (uint32_t)MAX_OF(weight, (uint64_t)1);
}

static int backend_task_order(const void *pa, const void *pb)
{
	const struct engine_backend *a = pa, *b = pb;

	return strcmp(a->task, b->task);
}

void engine_backends_list(struct engine *engine, const char *service, struct engine_backends *ret)
{
	const struct networks *nets = engine_networks_of(engine);
	const struct balanced *s = balancer_find(mesh_network(nets)->balancer, service);
	struct backend_totals totals;
	bool local_first;

	*ret = (struct engine_backends){0};
	if (!s || !s->frontend || !nets->paths_routed)
		return;
	if (s->frontend->method <= BALANCE_LEAST_USED)
		ret->method = (enum balance_method)s->frontend->method;
	totals = backend_totals_of(nets, s);
	local_first = s->frontend->local_first && totals.local &&
		      !(totals.sum[false] && totals.sum[true]);
	LIST_EACH (task, &s->tasks) {
		const struct proxy_path *path = backend_path(nets, *task);
		struct engine_backend b = {0};

		if (!path)
			continue;
		(void)snprintf(b.task, sizeof b.task, "%s", (*task)->task);
		b.ip = path->address.ip;
		b.port = path->address.port;
		b.weight = balanced_uses(s, *task) ? backend_weight(&totals, *task) : 0;
		b.serving = b.weight > 0;
		b.lost = (*task)->node_down && !b.serving && !overlay_is_here(nets, *task);
		b.canary = (*task)->on_trial;
		b.backup = local_first && !overlay_is_here(nets, *task);
		*LIST_ADD(ret) = b;
	}
	if (ret->n)
		qsort(ret->v, ret->n, sizeof *ret->v, backend_task_order);
}
