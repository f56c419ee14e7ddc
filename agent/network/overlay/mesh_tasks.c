/*
 * Keeps the routing mesh in step with this node's tasks. See mesh_tasks.h.
 */
#include "agent/network/overlay/mesh_tasks.h"

#include <fcntl.h>
#include <string.h>

#include "agent/network/overlay/balancer.h"
#include "agent/network/overlay/mesh.h"
#include "agent/network/overlay/proxy_paths.h"
#include "agent/network/state/network_op.h"
#include "agent/network/state/sandbox.h"
#include "base/limits/network/balancer.h"
#include "base/log.h"
#include "net/bridge/sockets.h"

#define PAUSE_MIN_MS 2
#define PAUSE_SHARE 8 /* the poll interval grows by the elapsed time divided by this */

struct listener_poll {
	struct net_op op;
	char container[ID_HOST_LEN + 1];
	int netns;
	struct net_listeners found;
};

static void mesh_container_changed(struct networks *nets, const char *id)
{
	const struct session_peer *task;
	struct container *c;
	struct balanced *s;

	if (engine_container_find(nets->engine, id, &c, NULL) < 0 || !c->task)
		return;
	task = overlay_table_find(nets->mesh_net->table, c->task);
	s = task ? balancer_find(nets->mesh_net->balancer, task->service_id) : NULL;
	if (!s)
		return;
	balancer_touch(nets->mesh_net->balancer, s);
	proxy_paths_touch(nets, task);
	overlay_sync(nets->mesh_net);
}

void mesh_sandbox_changed(struct net_sandbox *sandbox)
{
	mesh_container_changed(sandbox->nets, sandbox->id);
}

static const struct balanced *service_of(const struct networks *nets, const struct container *c)
{
	const char *id = strmap_get(&c->config.labels, LABEL_SERVICE_ID);

	return c->task && id ? balancer_find(mesh_network(nets)->balancer, id) : NULL;
}

/* Whether the service has TCP target ports and none of them is among `found`. */
static bool lacks_listener(const struct balanced *s, const struct net_listeners *found)
{
	bool lacks = false;

	for (size_t i = 0; s && s->frontend && i < s->frontend->ports.n; i++) {
		struct net_service_port p = mesh_port_of(&s->frontend->ports.v[i]);

		if (p.protocol != NET_PORT_TCP)
			continue;
		if (found && net_listeners_have(found, p.target))
			return false;
		lacks = true;
	}
	return lacks;
}

/* Whether the task has a route whose port is not among `found`, or is not known yet. */
static bool lacks_route_listener(const struct networks *nets, const struct container *c,
				 const struct net_listeners *found)
{
	const struct balanced *s = service_of(nets, c);
	const struct session_peer *task;
	uint16_t port;

	if (!s || !s->frontend || !s->frontend->routed)
		return false;
	task = overlay_table_find(mesh_network(nets)->table, c->task);
	return !task || (task->routed && proxy_path_port(nets, task, c, &port) == PATH_OK &&
			 !(found && net_listeners_have(found, port)));
}

static void poll_later(struct net_sandbox *sandbox, uint64_t waited_ms)
{
	balancer_later(mesh_network(sandbox->nets)->balancer, &sandbox->poll_ms,
		       PAUSE_MIN_MS + (unsigned)(waited_ms / PAUSE_SHARE));
}

static void poll_evaluate(const struct listener_poll *l, struct net_sandbox *sandbox,
			  struct container *c)
{
	uint64_t waited_ms = uv_now(sandbox->nets->loop) - sandbox->awaited_ms;

	if (l->op.job.status < 0) {
		log_debug("not waiting for task %s to listen: %s", c->task,
			  err_text(&l->op.job.err));
	} else if (lacks_listener(service_of(sandbox->nets, c), &l->found) ||
		   lacks_route_listener(sandbox->nets, c, &l->found)) {
		if (waited_ms < LIMIT_MESH_LISTEN_MS) {
			poll_later(sandbox, waited_ms);
			return;
		}
		log_warn("task %s is not listening on any target port after %d s; sending it "
			 "connections anyway: correct the ports, or add a health check",
			 c->task, LIMIT_MESH_LISTEN_MS / 1000);
	}
	c->awaits_listener = false;
	mesh_sandbox_changed(sandbox);
	engine_notify_ready(sandbox->nets->engine, c);
}

static void poll_run(struct net_op *op)
{
	struct listener_poll *l = container_of(op, struct listener_poll, op);
	auto_close int netns = l->netns;

	op->job.status =
		netns < 0 ? err_set(&op->job.err, -EBADF, "cannot open its network namespace")
			  : net_listeners(netns, &l->found, &op->job.err);
}

static void poll_end(struct net_op *op)
{
	auto_free struct listener_poll *l = container_of(op, struct listener_poll, op);
	struct net_sandbox *sandbox = sandbox_find(op->nets, l->container);
	struct container *c;

	if (sandbox && sandbox->netns >= 0 && !op->nets->closing &&
	    engine_container_find(op->nets->engine, sandbox->id, &c, NULL) == 0 &&
	    c->status == CONTAINER_RUNNING && c->awaits_listener)
		poll_evaluate(l, sandbox, c);
}

void mesh_await_poll(struct net_sandbox *sandbox)
{
	struct listener_poll *l = xcalloc(1, sizeof *l);

	sandbox->poll_ms = 0;
	l->op = (struct net_op){.run = poll_run, .end = poll_end};
	l->netns = fcntl(sandbox->netns, F_DUPFD_CLOEXEC, 0);
	memcpy(l->container, sandbox->id, sizeof l->container);
	net_op_start(sandbox->nets, NULL, &l->op);
}

/* Starts waiting if necessary. Call when the container starts or exits, or its health changes. */
static void mesh_await_begin(struct networks *nets, struct container *c)
{
	const struct balanced *s = service_of(nets, c);
	struct net_sandbox *sandbox = sandbox_find(nets, c->id);

	c->awaits_listener =
		c->status == CONTAINER_RUNNING && !c->health && !c->readiness && sandbox &&
		sandbox->netns >= 0 && s &&
		((s->running && lacks_listener(s, NULL)) || lacks_route_listener(nets, c, NULL));
	if (!c->awaits_listener)
		return;
	sandbox->awaited_ms = uv_now(nets->loop);
	poll_later(sandbox, 0);
}

static void mesh_on_event(void *arg, const struct engine_event *ev)
{
	struct networks *nets = arg;
	struct container *c;

	if (!engine_event_is_state(ev) || engine_container_find(nets->engine, ev->id, &c, NULL) < 0)
		return;
	mesh_await_begin(nets, c);
	mesh_container_changed(nets, ev->id);
}

static void mesh_on_ready(void *arg, const struct container *c)
{
	if (c->releasing || c->readiness)
		mesh_container_changed(arg, c->id);
}

void mesh_tasks_watch(struct networks *nets)
{
	nets->mesh_watch =
		(struct engine_watch){.event = mesh_on_event, .ready = mesh_on_ready, .arg = nets};
	engine_watch_add(nets->engine, &nets->mesh_watch);
}
