/*
 * Configuration changes and leadership transfer.
 *
 * The leader adds, promotes, demotes or removes one member at a time (Ongaro's dissertation,
 * chapter 4). The outcome is read from the committed configuration, because libraft's completion
 * callbacks fire only under raft_uv.
 */
#include "manager/raft/raft_impl.h"

#include <string.h>

#include "base/limits/swarm/raft.h"
#include "base/log.h"
#include "base/mem.h"

const struct raft_server *node_server_find(const struct raft_configuration *c, uint64_t id)
{
	for (unsigned i = 0; i < c->n; i++) {
		if (c->servers[i].id == id)
			return &c->servers[i];
	}
	return NULL;
}

static void change_finish(struct raft_node *n, int status, const struct err *e)
{
	struct node_change c = n->change;

	n->change.kind = CHANGE_NONE;
	if (c.cb)
		c.cb(c.arg, status, e);
}

void node_change_fail(struct raft_node *n, int status)
{
	struct err e = ERR_INIT;

	if (n->change.kind == CHANGE_NONE)
		return;
	(void)err_set(&e, status,
		      "leadership was lost while changing the managers: the outcome is unknown; "
		      "check the managers and try again");
	change_finish(n, status, &e);
}

/* Returns whether the committed configuration contains the requested change. */
static bool reached(const struct raft_node *n)
{
	const struct raft_server *s =
		node_server_find(libraft_committed_configuration(&n->raft), n->change.id);

	switch (n->change.kind) {
	case CHANGE_ADD:
		return s != NULL;
	case CHANGE_PROMOTE:
		return s && s->role == RAFT_VOTER;
	case CHANGE_DEMOTE:
		return s && s->role == RAFT_SPARE;
	case CHANGE_REMOVE:
		return s == NULL;
	default:
		return false;
	}
}

static void poll_transfer(struct raft_node *n)
{
	struct err e = ERR_INIT;
	const char *leader = raft_node_leader(n);

	if (libraft_transfer_is_running(&n->raft, &n->change.transfer))
		return;
	if (node_state(n) == RAFT_LEADER) {
		(void)err_set(&e, -ETIMEDOUT,
			      "cannot transfer leadership within %u ms: no voter caught up in time",
			      n->election_ms);
		change_finish(n, e.code, &e);
	} else if (n->change.then != CHANGE_NONE) {
		(void)err_set(&e, -EAGAIN,
			      "leadership was transferred to %s, which must now make this change",
			      leader ? leader : "another manager");
		change_finish(n, e.code, &e);
	} else {
		change_finish(n, 0, NULL);
	}
}

void node_change_poll(struct raft_node *n)
{
	struct err e = ERR_INIT;

	if (n->change.kind == CHANGE_NONE)
		return;
	if (n->change.kind == CHANGE_TRANSFER) {
		poll_transfer(n);
		return;
	}
	if (libraft_change_is_running(&n->raft, &n->change.req))
		return;
	if (node_state(n) != RAFT_LEADER) {
		node_change_fail(n, -EINPROGRESS);
	} else if (reached(n)) {
		change_finish(n, 0, NULL);
	} else {
		(void)err_set(
			&e, -ETIMEDOUT,
			"manager %s did not catch up with the log in time; its role is unchanged",
			n->change.node);
		change_finish(n, e.code, &e);
	}
}

/*
 * Returns whether the leader has committed an entry in its own term. Until then, an earlier leader
 * may have started a configuration change that this one has not seen, and a second change could
 * produce two disjoint quorums (the bug in single-server changes that Ongaro reported in 2015).
 */
static bool has_committed(const struct raft_node *n)
{
	return libraft_log_term(&n->raft, raft_commit_index(&n->raft)) == raft_node_term(n);
}

/* Checks the preconditions first, because libraft leaves a dangling request if it refuses late. */
int raft_node_is_settled(const struct raft_node *n, struct err *e)
{
	if (!n->started || n->closing || node_state(n) != RAFT_LEADER)
		return err_set(e, -EHOSTUNREACH,
			       "this manager is not the leader: only the leader can change the "
			       "Raft configuration");
	if (!has_committed(n))
		return err_set(
			e, -EBUSY,
			"this manager has only just become the leader; try again in a moment");
	if (n->change.kind != CHANGE_NONE || libraft_is_changing(&n->raft))
		return err_set(
			e, -EBUSY,
			"another change to the managers is in progress; try again when it is done");
	return 0;
}

static void change_begin(struct raft_node *n, enum change_kind kind, uint64_t id, const char *node,
			 raft_change_done cb, void *arg)
{
	static const char *const texts[] = {
		[CHANGE_ADD] = "adding member",
		[CHANGE_PROMOTE] = "promoting member",
		[CHANGE_DEMOTE] = "demoting member",
		[CHANGE_REMOVE] = "removing member",
		[CHANGE_TRANSFER] = "transferring leadership",
	};
	struct node_change *c = &n->change;

	memset(c, 0, sizeof(*c));
	c->kind = kind;
	c->id = id;
	c->cb = cb;
	c->arg = arg;
	(void)snprintf(c->node, sizeof(c->node), "%s", node);
	log_debug("raft: %s %s", texts[kind], node[0] ? node : "to an up-to-date voter");
}

/* Converts libraft's result to an error, and clears the pending change if libraft refused it. */
static int change_started(struct raft_node *n, int rv, const char *what, struct err *e)
{
	if (rv == 0)
		return 0;
	n->change.kind = CHANGE_NONE;
	return err_set(e, rv == RAFT_NOTLEADER ? -EHOSTUNREACH : -EINVAL, "cannot %s: %s", what,
		       raft_strerror(rv));
}

int raft_node_add(struct raft_node *n, uint64_t id, const char *node, raft_change_done cb,
		  void *arg, struct err *e)
{
	const struct raft_configuration *c = libraft_configuration(&n->raft);
	int rc = raft_node_is_settled(n, e);

	if (rc < 0)
		return rc;
	if (id == 0 || !node[0] || strlen(node) > ID_CLUSTER_LEN)
		return err_set(e, -EINVAL, "invalid manager ID \"%s\"", node);
	if (c->n >= LIMIT_MANAGERS)
		return err_set(e, -E2BIG, "a swarm can have at most %d managers", LIMIT_MANAGERS);
	for (unsigned i = 0; i < c->n; i++) {
		if (c->servers[i].id == id || strcmp(c->servers[i].address, node) == 0)
			return err_set(e, -EEXIST, "%s is already a manager", node);
	}
	change_begin(n, CHANGE_ADD, id, node, cb, arg);
	node_enter(n);
	rc = change_started(n, raft_add(&n->raft, &n->change.req, id, node, NULL), "add a manager",
			    e);
	node_leave(n);
	return rc;
}

static int hand_over(struct raft_node *n, uint64_t id, enum change_kind then, raft_change_done cb,
		     void *arg, struct err *e)
{
	int rv;

	change_begin(n, CHANGE_TRANSFER, id, "", cb, arg);
	n->change.then = then;
	node_enter(n);
	rv = raft_transfer(&n->raft, &n->change.transfer, id, NULL);
	if (rv != 0)
		n->change.kind = CHANGE_NONE;
	node_leave(n);
	if (rv == RAFT_NOTFOUND)
		return err_set(e, -EBUSY,
			       "this is the only voting manager: promote another one first");
	if (rv != 0)
		return err_set(e, -EINVAL, "cannot transfer leadership: %s", raft_strerror(rv));
	return 0;
}

/* Promotes, demotes or removes a member. */
static int member_change(struct raft_node *n, uint64_t id, enum change_kind kind,
			 raft_change_done cb, void *arg, struct err *e)
{
	int role = kind == CHANGE_PROMOTE ? RAFT_VOTER : RAFT_SPARE;
	const struct raft_server *s;
	int rc = raft_node_is_settled(n, e);

	if (rc < 0)
		return rc;
	s = node_server_find(libraft_configuration(&n->raft), id);
	if (!s)
		return err_set(e, -ENOENT, "no manager has Raft ID %llx", (unsigned long long)id);
	if (kind != CHANGE_REMOVE && s->role == role)
		return err_set(e, -EALREADY, "manager %s already has this role", s->address);
	if (id == n->id)
		return hand_over(n, 0, kind, cb, arg, e);
	change_begin(n, kind, id, s->address, cb, arg);
	node_enter(n);
	if (kind == CHANGE_REMOVE)
		rc = change_started(n, raft_remove(&n->raft, &n->change.req, id, NULL),
				    "remove a manager", e);
	else
		rc = change_started(n, raft_assign(&n->raft, &n->change.req, id, role, NULL),
				    "change a manager's role", e);
	node_leave(n);
	return rc;
}

int raft_node_promote(struct raft_node *n, uint64_t id, raft_change_done cb, void *arg,
		      struct err *e)
{
	return member_change(n, id, CHANGE_PROMOTE, cb, arg, e);
}

int raft_node_demote(struct raft_node *n, uint64_t id, raft_change_done cb, void *arg,
		     struct err *e)
{
	return member_change(n, id, CHANGE_DEMOTE, cb, arg, e);
}

int raft_node_remove(struct raft_node *n, uint64_t id, raft_change_done cb, void *arg,
		     struct err *e)
{
	return member_change(n, id, CHANGE_REMOVE, cb, arg, e);
}

int raft_node_transfer(struct raft_node *n, uint64_t id, raft_change_done cb, void *arg,
		       struct err *e)
{
	int rc = raft_node_is_settled(n, e);

	return rc < 0 ? rc : hand_over(n, id, CHANGE_NONE, cb, arg, e);
}
