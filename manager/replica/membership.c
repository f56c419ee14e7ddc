/*
 * Reconciles the Raft configuration; see membership.h.
 *
 * Each step compares the configuration with the store from scratch and fixes the first difference,
 * so a new leader needs no state from its predecessor.
 */
#include "manager/replica/membership.h"

#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "manager/store/store_index.h"

#define MEMBERSHIP_RETRY_MS 500
#define UNVOTE_MS 10000    /* how long membership_unvote() waits for other changes */
#define UNVOTE_RETRY_MS 50 /* how often it retries meanwhile */

/* A manager that is about to lose its role. */
struct unvote {
	char node[ID_CLUSTER_LEN + 1]; /* empty if there is none */
	uint64_t until_ms;
	membership_done done; /* NULL once called */
	void *arg;
};

struct membership {
	const struct world *world;
	struct replica *replica;
	struct world_timer timer;
	bool busy, stopped;
	struct unvote unvote;
	bool (*reached)(void *arg, const char *node); /* NULL means that all are reachable */
	void *reached_arg;
	int (*guard)(void *arg, struct err *e); /* may be NULL */
	void *guard_arg;
	bool deferred; /* the guard refused the last addition, and that has been logged */
	char after[ID_CLUSTER_LEN + 1]; /* round-robin position: the last manager tried */
};

static void membership_step(struct membership *m);

static void step_later(struct membership *m, uint64_t ms)
{
	if (!m->stopped)
		world_timer_start(m->world, &m->timer, ms);
}

static void membership_timer_fire(struct world_timer *t)
{
	membership_step(container_of(t, struct membership, timer));
}

static void change_done(void *arg, int status, const struct err *e)
{
	struct membership *m = arg;

	m->busy = false;
	if (status < 0 && status != -EINPROGRESS)
		log_warn("cannot change the Raft configuration: %s", e ? err_text(e) : "");
	step_later(m, status < 0 ? MEMBERSHIP_RETRY_MS : 0);
}

static const struct raft_member *membership_member_of(const struct raft_member *v, size_t n,
						      uint64_t id)
{
	for (size_t i = 0; i < n; i++)
		if (v[i].id == id)
			return &v[i];
	return NULL;
}

static bool membership_is_manager(const struct node *n)
{
	return n && n->spec.role == ROLE_MANAGER && n->manager && n->manager->raft_id;
}

/* Returns the first reachable manager with a node ID after `after` that is not yet a voter. */
static const struct node *candidate_after(struct membership *m, const char *after,
					  const struct raft_member *v, size_t n)
{
	const struct node *node;
	struct store_search w;

	store_search_start(&w, replica_store(m->replica),
			   store_range_all(KIND_NODE, INDEX_MANAGER));
	while ((node = store_search_next(&w))) {
		const struct raft_member *member;

		if (strcmp(node->o.id, after) <= 0 || !membership_is_manager(node) ||
		    strcmp(node->o.id, m->unvote.node) == 0)
			continue;
		member = membership_member_of(v, n, node->manager->raft_id);
		if ((!member || member->role != RAFT_NODE_VOTER) &&
		    (!m->reached || m->reached(m->reached_arg, node->o.id)))
			return node;
	}
	return NULL;
}

/* Adds the node as a spare, unless the guard refuses that. */
static int spare_add(struct membership *m, const struct node *node, struct err *e)
{
	int rc = m->guard ? m->guard(m->guard_arg, e) : 0;

	if (rc < 0 && !m->deferred)
		log_warn("cannot add manager %s to Raft yet: %s", node->o.id, err_text(e));
	m->deferred = rc < 0;
	if (rc < 0)
		return rc;
	return raft_node_add(replica_raft(m->replica), node->manager->raft_id, node->o.id,
			     change_done, m, e);
}

/*
 * Adds or promotes one manager. Returns 1 if a change was started, 0 if none is needed, or -errno.
 * Candidates are tried round-robin, so that one that never catches up cannot block the others.
 */
static int manager_add(struct membership *m, const struct raft_member *v, size_t n, struct err *e)
{
	struct raft_node *raft = replica_raft(m->replica);
	const struct node *node = candidate_after(m, m->after, v, n);
	const struct raft_member *member;
	int rc;

	if (!node)
		node = candidate_after(m, "", v, n);
	if (!node)
		return 0;
	memcpy(m->after, node->o.id, strlen(node->o.id) + 1);
	member = membership_member_of(v, n, node->manager->raft_id);
	rc = member ? raft_node_promote(raft, member->id, change_done, m, e)
		    : spare_add(m, node, e);
	return rc < 0 ? rc : 1;
}

static int member_drop(struct membership *m, const struct raft_member *v, size_t n, struct err *e)
{
	for (size_t i = 0; i < n; i++) {
		const struct node *node = store_node(replica_store(m->replica), v[i].node);
		int rc;

		if (membership_is_manager(node) && node->manager->raft_id == v[i].id)
			continue;
		rc = raft_node_remove(replica_raft(m->replica), v[i].id, change_done, m, e);
		return rc < 0 ? rc : 1;
	}
	return 0;
}

static void unvote_done(struct membership *m, int status, const struct err *e)
{
	membership_done done = m->unvote.done;

	m->unvote.done = NULL;
	if (done)
		done(m->unvote.arg, status, e);
}

static const struct raft_member *voter_of(const struct raft_member *v, size_t n, const char *node)
{
	for (size_t i = 0; i < n; i++)
		if (strcmp(v[i].node, node) == 0 && v[i].role == RAFT_NODE_VOTER)
			return &v[i];
	return NULL;
}

/* Returns 1 if a change was started or the request has completed, or -errno to retry later. */
static int unvote_step(struct membership *m, const struct raft_member *v, size_t n, struct err *e)
{
	struct raft_node *raft = replica_raft(m->replica);
	const struct raft_member *voter = voter_of(v, n, m->unvote.node);
	int rc = raft_node_is_settled(raft, e);

	if (rc == 0 && !voter) {
		m->busy = false;
		unvote_done(m, 0, NULL);
		return 1;
	}
	if (rc == 0)
		rc = raft_node_demote(raft, voter->id, change_done, m, e);
	if (rc >= 0)
		return 1;
	if (world_mono_ms(m->world) < m->unvote.until_ms)
		return rc;
	m->busy = false;
	unvote_done(m, rc, e);
	return 1;
}

int membership_unvote(struct membership *m, const char *node, membership_done done, void *arg,
		      struct err *e)
{
	struct unvote *u = &m->unvote;

	if (u->node[0] || m->stopped)
		return err_set(
			e, -EBUSY,
			"another manager is being demoted or removed: try again when that is done");
	*u = (struct unvote){
		.until_ms = world_mono_ms(m->world) + UNVOTE_MS, .done = done, .arg = arg};
	(void)snprintf(u->node, sizeof u->node, "%s", node);
	membership_wake(m);
	return 0;
}

void membership_unvote_end(struct membership *m)
{
	m->unvote = (struct unvote){0};
	membership_wake(m);
}

static void unvote_fail(struct membership *m, int status, const char *why)
{
	struct err e = ERR_INIT;

	if (m->unvote.done)
		unvote_done(m, err_set(&e, status, "%s", why), &e);
}

static void membership_step(struct membership *m)
{
	const struct raft_member *v;
	struct err e = ERR_INIT;
	size_t n;
	int rc;

	if (m->busy || m->stopped)
		return;
	if (!replica_is_leading(m->replica)) {
		/* A demoted leader forwards the request before its successor has caught up. */
		if (m->unvote.done && raft_node_is_leader(replica_raft(m->replica)) &&
		    world_mono_ms(m->world) < m->unvote.until_ms)
			step_later(m, UNVOTE_RETRY_MS);
		else
			unvote_fail(m, -EHOSTUNREACH,
				    "this manager is no longer the leader: try again");
		return;
	}
	n = raft_node_members(replica_raft(m->replica), &v);
	m->busy = true; /* the callback may run before the call returns */
	rc = m->unvote.done ? unvote_step(m, v, n, &e) : member_drop(m, v, n, &e);
	if (rc == 0 && !m->unvote.done)
		rc = manager_add(m, v, n, &e);
	if (rc <= 0)
		m->busy = false;
	if (rc < 0)
		step_later(m, m->unvote.done ? UNVOTE_RETRY_MS : MEMBERSHIP_RETRY_MS);
}

void membership_wake(struct membership *m)
{
	if (!m->busy)
		step_later(m, 0);
}

struct membership *membership_new(const struct world *world, struct replica *r)
{
	struct membership *m = xcalloc(1, sizeof *m);

	m->world = world;
	m->replica = r;
	m->timer.fire = membership_timer_fire;
	return m;
}

void membership_reach(struct membership *m, bool (*reached)(void *arg, const char *node), void *arg)
{
	m->reached = reached;
	m->reached_arg = arg;
}

void membership_guard(struct membership *m, int (*check)(void *arg, struct err *e), void *arg)
{
	m->guard = check;
	m->guard_arg = arg;
}

void membership_stop(struct membership *m)
{
	if (!m->stopped)
		unvote_fail(m, -EAGAIN, "this manager is shutting down: nothing was changed");
	m->stopped = true;
	world_timer_stop(m->world, &m->timer);
}

void membership_free(struct membership *m)
{
	membership_stop(m);
	free(m);
}
