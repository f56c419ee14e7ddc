/*
 * Root rotations in a history.
 *
 * Operators start, restart and cancel them at any time. A rotation must finish once all nodes are
 * back, or those that are permanently gone have been removed.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "manager/manager_ca.h"
#include "node/swarm_impl.h"
#include "sim/daemon/story.h"

struct preparing {
	struct host *host;
	struct cluster_spec spec;
};

static unsigned n_requested;

static void prepared(void *arg, const struct ca_change *change, const struct err *e)
{
	struct preparing *p = arg;
	struct ask *a = change ? request_new(story, p->host, REQUEST_CONTROL) : NULL;
	struct control_request r = {.op = CONTROL_CLUSTER_UPDATE, .cluster = &p->spec};

	if (!change)
		sim_trace(&rig->sim, "the root cannot be rotated: %s", err_text(e));
	if (a) {
		r.version = change->base;
		a->request = table_dup(&control_request_table, &r);
		a->request->ca = table_dup(&ca_change_table, change);
		(void)snprintf(a->told, sizeof a->told, "%s",
			       change->rotation ? "rotate the root" : "cancel the root rotation");
		request_begin(a);
	}
	table_done(&cluster_spec_table, &p->spec);
	free(p);
}

static void prepare_fire(void *arg)
{
	struct host *h = arg;
	const struct store *store = host_manages(h) && !h->restarts ? swarm_store(h->swarm) : NULL;
	const struct cluster *c = store ? store_cluster(store) : NULL;
	struct preparing *p;

	if (!c)
		return;
	n_requested++;
	p = xcalloc(1, sizeof *p);
	p->host = h;
	p->spec.encryption.auto_lock = c->spec.encryption.auto_lock;
	p->spec.ca.force_rotate = c->spec.ca.force_rotate;
	if (c->rotation && sim_once_in(&rig->sim, 2)) {
		p->spec.ca.signing_cert = xstrdup(c->root_cert);
		p->spec.ca.signing_key = xstrndup((const char *)c->root_key.p, c->root_key.n);
	} else {
		p->spec.ca.force_rotate++;
	}
	(void)ca_update_begin(h->manager, &p->spec.ca, prepared, p);
}

struct ask *keys_act(struct story *s)
{
	struct host *h = host_any(s, host_manages);

	if (h && sim_once_in(&s->rig->sim, 2))
		return autolock_change(s, h);
	if (h)
		host_call(h, 0, prepare_fire, h);
	return NULL;
}

static bool is_present(const char *node, host_filter counts)
{
	for (unsigned i = 0; i < rig->n_hosts; i++)
		if (strcmp(host_node(rig->hosts[i]), node) == 0 && counts(rig->hosts[i]))
			return true;
	return false;
}

void rotation_unblock(struct story *s, struct host *leader, host_filter counts)
{
	const struct store *store = swarm_store(leader->swarm);
	const struct node *n;
	struct store_walk w;

	if (!store || !store_cluster(store)->rotation)
		return;
	for (store_walk_kind(&w, store, KIND_NODE); (n = store_walk_next(&w));) {
		if (is_present(n->o.id, counts))
			continue;
		(void)operator_remove_at(s, leader, n->o.id, true);
		return;
	}
}

static bool accepts(const struct host *h, const struct host *peer)
{
	const char *pem = peer->swarm->state.cert, *trusted = h->swarm->state.roots;
	auto_certs chain = {0}, roots = {0};

	return certs_read(pem, strlen(pem), &chain, NULL) == 0 &&
	       certs_read(trusted, strlen(trusted), &roots, NULL) == 0 &&
	       certs_verify(&chain, &roots, cert_info(chain.v[0])->not_before_ns, NULL) == 0;
}

bool rotation_separates(const struct host *a, const struct host *b)
{
	return n_requested > 0 && *host_node(a) && *host_node(b) &&
	       !(accepts(a, b) && accepts(b, a));
}
