/*
 * Keeps the filters of tasks and the source guards of overlays up to date. See policy.h.
 *
 * Operations of several networks may write one filter at the same time. Each script therefore has
 * a version, and is skipped if the kernel already has that or a later one.
 */
#include "agent/network/overlay/policy.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "agent/engine/engine_usage.h"
#include "agent/network/overlay/policy_resolve.h"
#include "agent/network/state/hostnet.h"
#include "agent/network/state/network_op.h"
#include "agent/network/state/sandbox.h"
#include "base/limits/network/balancer.h"
#include "base/log.h"
#include "model/wire/session.h"
#include "net/overlay/segment.h"
#include "net/policy/table.h"

/* The table of one namespace. Operations hold references, because its owner may be freed first. */
struct policy_table {
	unsigned refs;
	struct buf script; /* empty if there should be no table */
	uint64_t version;
	_Atomic uint64_t written; /* the kernel's version; changed under `write_mutex` */
};

struct task_filter {
	struct policy_table *table;
	bool restricts;
	bool outdated; /* the rules must be resolved again */
	struct netpolicy_rules rules[NETPOLICY_DIRECTIONS];
	struct policy_peers peers;
};

struct source_guard {
	struct policy_table *table;
	size_t policies; /* entries of the overlay's table that have one */
};

struct policy_write {
	struct policy_table *table;
	struct buf script;
	uint64_t version;
	int netns;
};

struct policy_work {
	LIST_OF(struct policy_write) filters;
	struct policy_write guard; /* unused if its table is NULL */
	char overlay[ID_HOST_LEN + 1];
};

static pthread_mutex_t write_mutex = PTHREAD_MUTEX_INITIALIZER;

/* ---- Tables ---- */

static struct policy_table *policy_table_new(void)
{
	struct policy_table *t = xcalloc(1, sizeof *t);

	t->refs = 1;
	t->version = 1;
	return t;
}

static void policy_table_unref(struct policy_table *t)
{
	if (--t->refs)
		return;
	buf_done(&t->script);
	free(t);
}

/* Takes over the contents of `script`. */
static void policy_table_set(struct policy_table *t, const struct buf *script)
{
	t->version += strcmp(buf_text(&t->script), buf_text(script)) != 0;
	buf_done(&t->script);
	t->script = *script;
}

static bool policy_table_is_behind(const struct policy_table *t)
{
	return t->written < t->version;
}

/* ---- Guards ---- */

static struct source_guard *guard_get(struct engine_network_live *net)
{
	if (!net->guard) {
		net->guard = xcalloc(1, sizeof *net->guard);
		net->guard->table = policy_table_new();
	}
	return net->guard;
}

void policy_guard_free(struct engine_network_live *net)
{
	if (net->guard)
		policy_table_unref(net->guard->table);
	free(TAKE_PTR(net->guard));
}

void policy_guard_invalidate(struct engine_network_live *net)
{
	guard_get(net)->table->version++;
}

bool policy_guard_is_written(const struct engine_network_live *net)
{
	return net->guard && net->guard->table->script.len &&
	       !policy_table_is_behind(net->guard->table);
}

void engine_guards_list(struct engine *engine, struct engine_usage *usage)
{
	const struct networks *nets = engine_networks_of(engine);
	char path[OVERLAY_PATH_MAX];

	for (const struct engine_network_live *net = nets ? nets->nets : NULL; net;
	     net = net->hh.next)
		if (net->guard && net->guard->table->script.len &&
		    overlay_path(&nets->host, net->pub.id, path, NULL) == 0)
			*LIST_ADD(&usage->guards) = (struct guard_use){
				.network = xstrdup(net->pub.name), .netns_path = xstrdup(path)};
}

static bool guard_is_needed(const struct engine_network_live *net)
{
	for (const struct net_ep *ep = net->eps; ep; ep = ep->next)
		if (ep->sandbox->filter && ep->sandbox->filter->restricts && !ep->sandbox->leaving)
			return true;
	return net->guard->policies > 0;
}

static void guard_endpoint_add(const struct net_ep *ep, struct net_source_guard *g)
{
	struct net_guarded_port *port = LIST_ADD(&g->ports);
	const struct net_sandbox *sandbox = ep->sandbox;
	const char *service = NULL;
	struct container *c;

	if (engine_container_find(sandbox->nets->engine, sandbox->id, &c, NULL) == 0 && c->task)
		service = strmap_get(&c->config.labels, LABEL_SERVICE_ID);
	*port = (struct net_guarded_port){.mac = ep_mac(ep),
					  .identity = net_source_identity(service),
					  .ip = {ep->ip[0].ip, ep->ip[1].ip}};
	net_endpoint_name(ep->id, port->name);
	if (!sandbox->filter)
		return;
	LIST_EACH (named, &sandbox->filter->peers) {
		if (named->net != ep->net)
			continue;
		*LIST_ADD(&g->trusted) = named->peer;
		port->names_peers = true;
	}
}

static void guard_render(const struct engine_network_live *net)
{
	struct buf script = BUF_INIT(LIMIT_BALANCE_SCRIPT);
	struct net_source_guard g = {0};

	if (guard_is_needed(net)) {
		for (const struct net_ep *ep = net->eps; ep; ep = ep->next)
			if (ep_is_attached(ep))
				guard_endpoint_add(ep, &g);
		net_source_guard_script(&g, &script);
	}
	policy_table_set(net->guard->table, &script);
	free(g.ports.v);
	free(g.trusted.v);
}

/* ---- Filters ---- */

/* A task without endpoints may be in the host's namespace, which must not get its filter. */
void policy_sandbox_update(struct net_sandbox *sandbox, const struct container *c)
{
	struct task_filter *f = sandbox->filter;
	struct err e = ERR_INIT;

	if (!c->policy || !sandbox->eps.n)
		return;
	if (!f) {
		f = sandbox->filter = xcalloc(1, sizeof *f);
		f->table = policy_table_new();
	}
	f->restricts = netpolicy_restricts(c->policy);
	f->outdated = true;
	for (enum netpolicy_direction d = 0; d < NETPOLICY_DIRECTIONS; d++) {
		netpolicy_rules_done(&f->rules[d]);
		if (netpolicy_parse(c->policy, d, &f->rules[d], &e) < 0)
			log_error("the network policy of %s allows nothing: %s", c->name,
				  err_text(&e));
	}
	LIST_EACH (ep, &sandbox->eps)
		if ((*ep)->net->table)
			(void)guard_get((*ep)->net);
}

void policy_sandbox_free(struct net_sandbox *sandbox)
{
	struct task_filter *f = TAKE_PTR(sandbox->filter);

	if (!f)
		return;
	for (size_t d = 0; d < ARRAY_LEN(f->rules); d++)
		netpolicy_rules_done(&f->rules[d]);
	policy_table_unref(f->table);
	free(f->peers.v);
	free(f);
}

void policy_entry_changed(struct engine_network_live *net, const struct session_peer *p, bool added)
{
	if (p->policy && added)
		guard_get(net)->policies++;
	else if (p->policy)
		guard_get(net)->policies--;
	for (const struct net_ep *ep = net->guard ? net->eps : NULL; ep; ep = ep->next) {
		struct task_filter *f = ep->sandbox->filter;

		for (size_t d = 0; f && !f->outdated && d < ARRAY_LEN(f->rules); d++)
			LIST_EACH (r, &f->rules[d])
				f->outdated |= policy_names_entry(r, p);
	}
}

static void filter_render(const struct net_sandbox *sandbox)
{
	struct buf script = BUF_INIT(LIMIT_BALANCE_SCRIPT);
	struct task_filter *f = sandbox->filter;
	struct container *c;

	if (engine_container_find(sandbox->nets->engine, sandbox->id, &c, NULL) < 0)
		return;
	free(f->peers.v);
	f->peers = (struct policy_peers){0};
	if (f->restricts)
		policy_resolve(sandbox, c, f->rules, &f->peers, &script);
	policy_table_set(f->table, &script);
	f->outdated = false;
}

/* ---- Writing ---- */

static struct policy_write policy_write_of(struct policy_table *t, int netns)
{
	struct policy_write w = {t, BUF_INIT(LIMIT_BALANCE_SCRIPT), t->version, netns};

	t->refs++;
	(void)buf_join(&w.script, &t->script);
	w.script.failed = t->script.failed;
	return w;
}

static void filter_collect(struct policy_work *w, const struct net_sandbox *sandbox)
{
	const struct task_filter *f = sandbox->filter;

	if (!f || sandbox->leaving)
		return;
	if (f->outdated)
		filter_render(sandbox);
	if (!f->outdated && sandbox->netns >= 0 && policy_table_is_behind(f->table))
		*LIST_ADD(&w->filters) =
			policy_write_of(f->table, fcntl(sandbox->netns, F_DUPFD_CLOEXEC, 0));
}

struct policy_work *policy_work_begin(struct engine_network_live *net, struct net_sandbox *sandbox)
{
	struct policy_work w = {0};

	if (sandbox)
		filter_collect(&w, sandbox);
	/* An incomplete table may lack the policy for which the kernel has a guard. */
	if (net->guard && (net->table_complete || guard_is_needed(net))) {
		for (const struct net_ep *ep = net->eps; ep; ep = ep->next)
			if (!sandbox || ep->sandbox != sandbox)
				filter_collect(&w, ep->sandbox);
		guard_render(net);
		(void)snprintf(w.overlay, sizeof w.overlay, "%s", net->pub.id);
		if (policy_table_is_behind(net->guard->table))
			w.guard = policy_write_of(net->guard->table, -1);
		else if (!net->guard->table->script.len)
			policy_guard_free(net);
	}
	return w.filters.n || w.guard.table ? xmemdup(&w, sizeof w) : NULL;
}

static int policy_write_run(const struct policy_write *w, struct err *e)
{
	int rc = 0;

	pthread_mutex_lock(&write_mutex);
	if (w->table->written < w->version) {
		rc = net_policy_table_write(w->netns, &w->script, e);
		if (rc == 0)
			w->table->written = w->version;
	}
	pthread_mutex_unlock(&write_mutex);
	return rc;
}

/* The guard comes last: it must check an address for as long as any filter allows that. */
int policy_work_run(struct policy_work *w, const struct net_host *h, struct err *e)
{
	int rc = 0;

	if (!w)
		return 0;
	for (size_t i = 0; rc == 0 && i < w->filters.n; i++)
		rc = policy_write_run(&w->filters.v[i], e);
	if (rc == 0 && w->guard.table) {
		w->guard.netns = net_overlay_open(h, w->overlay, e);
		rc = w->guard.netns < 0 ? w->guard.netns : policy_write_run(&w->guard, e);
	}
	return rc < 0 ? err_wrap(e, "cannot apply a network policy") : 0;
}

static void policy_write_done(struct policy_write *w)
{
	policy_table_unref(w->table);
	buf_done(&w->script);
	fd_close_at(&w->netns);
}

void policy_work_end(struct policy_work *w)
{
	if (!w)
		return;
	LIST_EACH (filter, &w->filters)
		policy_write_done(filter);
	if (w->guard.table)
		policy_write_done(&w->guard);
	free(w->filters.v);
	free(w);
}

/* ---- Changes of a running task's policy ---- */

struct policy_op {
	struct net_op op;
	char sandbox[ID_HOST_LEN + 1];
	struct policy_work *work;
};

static void policy_op_fill(struct net_op *op)
{
	struct policy_op *p = container_of(op, struct policy_op, op);

	p->work = policy_work_begin(op->net, sandbox_find(op->nets, p->sandbox));
}

static void policy_op_run(struct net_op *op)
{
	struct policy_op *p = container_of(op, struct policy_op, op);

	op->job.status = policy_work_run(p->work, &op->host, &op->job.err);
}

static void policy_op_end(struct net_op *op)
{
	struct policy_op *p = container_of(op, struct policy_op, op);

	if (op->job.status < 0)
		log_error("container %.12s: %s", p->sandbox, err_text(&op->job.err));
	policy_work_end(p->work);
	free(p);
}

void policy_sandbox_sync(struct net_sandbox *sandbox)
{
	if (sandbox->netns < 0 || sandbox->nets->closing)
		return;
	LIST_EACH (ep, &sandbox->eps) {
		struct policy_op *p = xcalloc(1, sizeof *p);

		memcpy(p->sandbox, sandbox->id, sizeof p->sandbox);
		p->op = (struct net_op){.alone = true,
					.fill = policy_op_fill,
					.run = policy_op_run,
					.end = policy_op_end};
		net_op_start(sandbox->nets, (*ep)->net, &p->op);
	}
}

void policy_retry(struct networks *nets)
{
	for (struct net_sandbox *s = nets->sandboxes; s; s = s->hh.next) {
		bool behind = s->filter && policy_table_is_behind(s->filter->table);

		for (size_t i = 0; s->filter && i < s->eps.n; i++)
			behind |= s->filter->restricts && s->eps.v[i]->net->table &&
				  !policy_guard_is_written(s->eps.v[i]->net);
		if (behind)
			policy_sandbox_sync(s);
	}
}
