/*
 * Prepares the leader for a request that demotes or removes a manager.
 *
 * The remaining voters must be able to form a quorum. The outgoing manager loses its vote before
 * the request is written. If it is the leader itself, it transfers leadership first.
 */
#include <string.h>

#include "base/mem.h"
#include "manager/member/manager_call.h"
#include "manager/member/manager_impl.h"
#include "manager/replica/membership.h"

#define YIELD_MS 50 /* delay between responding and transferring leadership */

/* Checks the caller early for the requests that can change Raft's membership before the write. */
static int call_authorise(struct manager *m, const struct control_request *r, struct err *e)
{
	if (r->op != CONTROL_NODE_UPDATE && r->op != CONTROL_NODE_REMOVE)
		return 0;
	return control_caller_check(manager_store(m), r, world_wall_ns(m->config.world), e);
}

/*
 * Handles a forced removal of this leader, which cannot remove itself. It transfers leadership
 * instead. The client must retry elsewhere, because the new leader's response would not reach this
 * node.
 */
static int leader_removal_check(struct manager *m, const struct control_request *r, struct err *e)
{
	const struct object *o;

	if (r->op != CONTROL_NODE_REMOVE || !r->force || !r->id || !manager_has_other_voter(m) ||
	    store_resolve(manager_store(m), KIND_NODE, r->id, &o, NULL) < 0 ||
	    strcmp(o->id, m->node) != 0)
		return 0;
	/*
	 * Delay the transfer so that the response goes out before the client's connection is lost.
	 */
	world_timer_start(m->config.world, &m->yielding, YIELD_MS);
	return err_set(e, -EAGAIN,
		       "node %s is the leader and is transferring leadership to another manager; "
		       "try again there in a moment",
		       o->id);
}

/*
 * Returns the manager that the request demotes or removes, or NULL if there is none or the request
 * is bound to fail.
 */
static const struct node *outgoing_node(struct manager *m, const struct control_request *r)
{
	bool demotes = r->op == CONTROL_NODE_UPDATE && r->node && r->node->role == ROLE_WORKER;
	const struct node *n;
	const struct object *o;

	if (!demotes && r->op != CONTROL_NODE_LEAVE && (r->op != CONTROL_NODE_REMOVE || !r->force))
		return NULL;
	if (!r->id || store_resolve(manager_store(m), KIND_NODE, r->id, &o, NULL) < 0)
		return NULL;
	n = (const struct node *)o;
	if (n->spec.role != ROLE_MANAGER || (demotes && n->o.version.index != r->version))
		return NULL;
	return n;
}

/* Checks that the remaining voters can form a quorum; otherwise the swarm would be stuck. */
static int majority_check(struct manager *m, const struct node *leaving, struct err *e)
{
	const struct raft_member *v;
	size_t n = raft_node_members(replica_raft(m->replica), &v), stay = 0, reached = 0;
	bool votes = false;

	for (size_t i = 0; i < n; i++) {
		if (v[i].role != RAFT_NODE_VOTER)
			continue;
		if (strcmp(v[i].node, leaving->o.id) == 0) {
			votes = true;
			continue;
		}
		stay++;
		reached += manager_reachability(m, v[i].node) == REACHABILITY_REACHABLE &&
			   (strcmp(v[i].node, m->node) == 0 ||
			    raft_node_is_responsive(replica_raft(m->replica), v[i].id));
	}
	if (!votes || stay == 0 || reached > stay / 2)
		return 0;
	return err_set(e, -EBUSY,
		       "can't remove member from the raft: this would result in a loss of quorum: "
		       "of the other %zu managers only %zu can be reached; bring them back first",
		       stay, reached);
}

static void call_yielded(void *arg, int status, const struct control_answer *answer,
			 const struct err *e)
{
	struct manager_call *c = arg;

	(void)answer;
	manager_call_end(c, status, e);
}

/* Checks the quorum. If the request demotes this leader, passes it to a successor and returns 1. */
static int call_yield(struct manager_call *c, const struct control_request *r, struct err *e)
{
	struct manager *m = c->manager;
	const struct node *n = outgoing_node(m, r);
	int rc = n ? majority_check(m, n, e) : 0;

	/* A leaving node leaves regardless, so return an error that it does not retry. */
	if (rc < 0 && r->op == CONTROL_NODE_LEAVE)
		return e->code = -EPERM;
	if (rc < 0 || !n || strcmp(n->o.id, m->node) != 0 || r->op != CONTROL_NODE_UPDATE ||
	    !manager_has_other_voter(m))
		return rc;
	str_set(&c->answer.id, n->o.id);
	c->state = CALL_YIELD;
	manager_give_up(m, r, call_yielded, c);
	return 1;
}

static void call_unvoted(void *arg, int status, const struct err *e)
{
	struct manager_call *c = arg;
	struct err why = ERR_INIT;

	if (status == 0) {
		c->entering = true;
		status = manager_call_write(c, c->request, &why);
		(void)manager_call_entered(c, status, &why);
	} else {
		manager_call_end(c, status, e);
	}
}

/* Makes the target manager a non-voter first. Returns 1 if the call is waiting for that. */
static int call_unvote(struct manager_call *c, const struct control_request *r, struct err *e)
{
	const struct node *n = outgoing_node(c->manager, r);
	int rc;

	if (!n || strcmp(n->o.id, c->manager->node) == 0)
		return 0; /* no other manager loses its role */
	rc = membership_unvote(c->manager->membership, n->o.id, call_unvoted, c, e);
	if (rc < 0)
		return rc;
	manager_call_keep_request(c, r);
	c->state = CALL_UNVOTE;
	c->unvoting = true;
	return 1;
}

int manager_call_demotion_prepare(struct manager_call *c, const struct control_request *r,
				  struct err *e)
{
	int rc = call_authorise(c->manager, r, e);

	if (rc == 0)
		rc = leader_removal_check(c->manager, r, e);
	if (rc == 0)
		rc = call_yield(c, r, e);
	return rc == 0 ? call_unvote(c, r, e) : rc;
}
