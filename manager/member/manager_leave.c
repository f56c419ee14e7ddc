/*
 * Gives up the manager role when this node leaves or is demoted.
 *
 * The manager transfers leadership, asks the new leader to remove it as a voter, and retries until
 * that is confirmed. If it left during its own promotion, the others would be left with a voter
 * that never responds. The leader disconnects the manager when it commits the change, so the
 * response may be lost. A refusal by the leader therefore also counts as confirmation. A refusal by
 * a follower does not, because the follower may not have seen the promotion yet.
 */
#include <string.h>

#include "base/mem.h"
#include "manager/member/manager_impl.h"
#include "manager/raft/raft_link.h"

#define LEAVE_MS 5000      /* leave without consent after this long without a leader */
#define LEAVE_LED_MS 60000 /* or after this long in total, if the leader is busy */
#define LEAVE_RETRY_MS 50

struct manager_leaving {
	struct manager *manager;
	struct control_request *request; /* the request that ends its role */
	control_done done;
	void *arg;
	struct manager_call *call;
	struct world_timer timer;
	uint64_t begin_ms;
	uint64_t led_ms; /* when a leader was last available */
};

static void leave_end(struct manager_leaving *l, int status, const struct err *e)
{
	control_done done = l->done;
	void *arg = l->arg;

	l->manager->leaving = NULL;
	world_timer_stop(l->manager->config.world, &l->timer);
	manager_cancel(l->call);
	table_free(&control_request_table, l->request);
	free(l);
	done(arg, status, NULL, e);
}

static void leave_again(struct manager_leaving *l)
{
	world_timer_start(l->manager->config.world, &l->timer, LEAVE_RETRY_MS);
}

/* Returns whether the error is transient. */
static bool is_transient(int status)
{
	return status == -EAGAIN || status == -EBUSY || status == -EHOSTUNREACH ||
	       status == -EINPROGRESS || status == -ESTALE;
}

static void leave_responded(void *arg, int status, const struct control_answer *answer,
			    const struct err *e)
{
	struct manager_leaving *l = arg;
	bool demoted = l->request->op != CONTROL_NODE_LEAVE;

	(void)answer;
	l->call = NULL;
	if ((demoted && (status == 0 || !is_transient(status))) || status == -EPERM) {
		leave_end(l, status, e);
		return;
	}
	l->manager->gone = l->manager->gone || status == 0;
	leave_again(l);
}

/*
 * Uses the node's current version. The client's version was checked when its request arrived, and
 * the leadership transfer has changed the node since.
 */
static void leave_request(struct manager_leaving *l)
{
	const struct node *n = store_node(manager_store(l->manager), l->manager->node);

	l->request->version = n ? n->o.version.index : 0;
	l->call = manager_control(l->manager, l->request, leave_responded, l);
}

/* Returns whether there is no other voter, and no connected manager that could become one. */
static bool leave_is_last(struct manager *m)
{
	const struct store *s = manager_store(m);
	const struct node *n;
	struct store_walk w;

	/* without state, another manager must have admitted it */
	if (!store_cluster(s) || manager_has_other_voter(m))
		return false;
	store_walk_kind(&w, s, KIND_NODE);
	while ((n = store_walk_next(&w)))
		if (n->spec.role == ROLE_MANAGER && strcmp(n->o.id, m->node) != 0 &&
		    raft_link_is_up(m->link, n->o.id))
			return false;
	return true;
}

/* Returns whether other ready nodes would lose their swarm if this manager left. */
static bool is_needed(struct manager *m)
{
	const struct node *n;
	struct store_walk w;

	store_walk_kind(&w, manager_store(m), KIND_NODE);
	while ((n = store_walk_next(&w)))
		if (strcmp(n->o.id, m->node) != 0 && n->status.state == NODE_READY)
			return true;
	return false;
}

void manager_leave_prepare(struct manager *m)
{
	m->among_others = !leave_is_last(m);
}

/* Finishes when no other manager is left to execute the request. */
static void leave_last(struct manager_leaving *l)
{
	struct manager *m = l->manager;
	struct err e = ERR_INIT;

	if (l->request->op == CONTROL_NODE_LEAVE && m->among_others && is_needed(m))
		(void)err_set(&e, -EBUSY,
			      "the other managers have left in the meantime: this is the last one, "
			      "and the swarm's state would be lost with it. Promote another node "
			      "first, or leave again with `--force`");
	leave_end(l, e.code, &e);
}

static bool is_late(struct manager_leaving *l)
{
	struct manager *m = l->manager;
	uint64_t now = world_mono_ms(m->config.world);

	if (raft_node_available(replica_raft(m->replica), NULL) == 0)
		l->led_ms = now;
	return now - l->led_ms >= LEAVE_MS || now - l->begin_ms >= LEAVE_LED_MS;
}

static void leave_step(struct world_timer *t)
{
	struct manager_leaving *l = container_of(t, struct manager_leaving, timer);
	struct manager *m = l->manager;
	struct raft_node *raft = replica_raft(m->replica);
	struct err e = ERR_INIT;

	if (m->gone || m->cut_off) {
		leave_end(l, 0, NULL);
		return;
	}
	if (leave_is_last(m)) {
		leave_last(l);
		return;
	}
	if (is_late(l)) {
		(void)err_set(&e, -ETIMEDOUT,
			      "the other managers did not remove this one from the Raft cluster in "
			      "time: remove node %s on one of them",
			      m->node);
		leave_end(l, e.code, &e);
		return;
	}
	/* may already be in progress */
	if (raft_node_is_leader(raft))
		(void)raft_node_transfer(raft, 0, NULL, NULL, NULL);
	else if (!l->call)
		leave_request(l);
	leave_again(l);
}

void manager_give_up(struct manager *m, const struct control_request *r, control_done done,
		     void *arg)
{
	struct manager_leaving *l = xcalloc(1, sizeof *l);

	manager_leaving_end(m);
	l->manager = m;
	l->request = table_dup(&control_request_table, r);
	l->done = done;
	l->arg = arg;
	l->timer.fire = leave_step;
	l->begin_ms = l->led_ms = world_mono_ms(m->config.world);
	m->leaving = l;
	world_timer_start(m->config.world, &l->timer, 0);
}

void manager_leave(struct manager *m, control_done done, void *arg)
{
	struct control_request r = {.op = CONTROL_NODE_LEAVE, .id = m->node};

	manager_give_up(m, &r, done, arg);
}

/* A demotion restarts the manager, possibly before the response arrives, so check the store. */
static bool is_applied(const struct manager_leaving *l)
{
	const struct node *n = store_node(manager_store(l->manager), l->manager->node);

	return l->manager->gone ||
	       (l->request->op != CONTROL_NODE_LEAVE && n && n->spec.role == ROLE_WORKER);
}

void manager_leaving_end(struct manager *m)
{
	struct manager_leaving *l = m->leaving;
	struct err e = ERR_INIT;
	int rc = 0;

	if (!l)
		return;
	if (!is_applied(l))
		rc = l->call ? err_set(&e, -EINPROGRESS,
				       "the manager shut down before the change was confirmed: its "
				       "outcome is unknown; check whether it took effect before "
				       "trying again")
			     : err_set(&e, -EAGAIN,
				       "the manager is shutting down: nothing was changed");
	leave_end(l, rc, &e);
}
