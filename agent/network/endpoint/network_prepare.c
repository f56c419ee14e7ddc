/*
 * Reserves a container's addresses and ports, and writes its network files, before it starts.
 *
 * A start waits while endpoints that may hold what it needs are being removed. See container.h and
 * endpoint.h.
 */
#include "agent/engine/engine_usage.h"
#include "agent/network/endpoint/container.h"
#include "agent/network/endpoint/endpoint.h"
#include "agent/network/endpoint/network_files.h"
#include "agent/network/endpoint/network_registrations.h"
#include "agent/network/endpoint/network_ports.h"
#include "agent/network/local/local.h"
#include "agent/network/state/flow_cleanup.h"
#include "agent/network/state/network_op.h"
#include "agent/network/state/sandbox.h"
#include "base/log.h"

struct prepare {
	struct net_op op;
	struct container *c;
	bool writes; /* also write the container's files */
	struct network_files *files;
	engine_done done;
	void *arg;
	struct prepare *next; /* in nets->waiters */
};

static void prepare_run(struct net_op *op)
{
	struct prepare *p = container_of(op, struct prepare, op);

	op->job.status = network_files_write(p->files, &op->job.err);
}

static void prepare_end(struct net_op *op)
{
	struct prepare *p = container_of(op, struct prepare, op);

	p->done(p->arg, op->job.status, op->job.status < 0 ? &op->job.err : NULL);
	network_files_free(p->files);
	free(p);
}

static void container_prepare_wait(struct prepare *p)
{
	struct prepare **at = &p->op.nets->waiters;

	while (*at)
		at = &(*at)->next;
	p->next = NULL;
	*at = p;
	flow_cleanup_hurry(p->op.nets);
}

static bool prepare_isolates(const struct prepare *p)
{
	return p->writes && container_is_isolated(p->c);
}

static void prepare_reserve(struct prepare *p)
{
	struct networks *nets = p->op.nets;
	struct err e = ERR_INIT;
	struct net_sandbox *sandbox = NULL;
	int rc;

	if (prepare_isolates(p))
		network_container_isolate(nets, p->c);
	rc = network_container_find(nets, p->c, &e);
	if (rc == 0)
		rc = sandbox_reserve(nets, p->c, &sandbox, &e);
	if ((rc == -ENOSPC || rc == -EADDRINUSE) && nets->leaving) {
		/* A pending removal may free the address or port. */
		log_debug("container %.12s waits for endpoints that are being removed: %s",
			  p->c->id, err_text(&e));
		container_prepare_wait(p);
		return;
	}
	if (rc < 0 || !p->writes) {
		if (rc < 0)
			network_ports_refuse(nets, p->c->id, p->done, p->arg, &e);
		else
			network_reply(nets, p->done, p->arg, 0, NULL);
		free(p);
		return;
	}
	p->files = network_files_new(nets, p->c, sandbox);
	p->op.run = prepare_run;
	p->op.end = prepare_end;
	net_op_start(nets, NULL, &p->op);
}

static void prepare_begin(struct prepare *p);

static void prepare_awaited(void *arg, int status, const struct err *e)
{
	struct prepare *p = arg;

	if (status == 0) {
		prepare_begin(p);
		return;
	}
	network_reply(p->op.nets, p->done, p->arg, status, e);
	free(p);
}

static void prepare_begin(struct prepare *p)
{
	struct networks *nets = p->op.nets;
	const struct net_sandbox *sandbox = sandbox_find(nets, p->c->id);

	if (sandbox && sandbox->leaving) {
		log_debug(
			"container %.12s waits for the endpoints of its previous run to be removed",
			p->c->id);
		container_prepare_wait(p);
		return;
	}
	if (!network_swarm_want(nets, p->c, prepare_awaited, p))
		return;
	if (!(prepare_isolates(p) || container_needs_gateway(nets, p->c)) ||
	    network_gateway_want(nets, prepare_awaited, p))
		prepare_reserve(p);
}

static void prepare_start(struct networks *nets, struct container *c, bool writes, engine_done done,
			  void *arg)
{
	struct prepare *p = xcalloc(1, sizeof *p);

	p->op.nets = nets;
	p->writes = writes;
	p->c = c;
	p->done = done;
	p->arg = arg;
	if (registrations_take(nets, c, prepare_awaited, p))
		prepare_begin(p);
}

void network_container_prepare(struct engine *engine, struct container *c, engine_done done,
			       void *arg)
{
	engine_action_time(engine, ACTION_NETWORK_ALLOCATE, &done, &arg);
	prepare_start(engine_networks_of(engine), c, !network_container_owner(c), done, arg);
}

void network_container_silence(struct engine *engine, const struct container *c)
{
	struct net_sandbox *sandbox = sandbox_find(engine_networks_of(engine), c->id);

	if (sandbox)
		sandbox->silent = true;
}

void sandbox_prepare(struct networks *nets, struct container *c, engine_done done, void *arg)
{
	prepare_start(nets, c, false, done, arg);
}

void sandbox_prepare_retry(struct prepare *waiters)
{
	for (struct prepare *p = waiters, *next; p; p = next) {
		next = p->next;
		prepare_begin(p);
	}
}
