/*
 * Routes control requests to the leader.
 *
 * A request goes to the local write queue if this manager is the leader, and is forwarded
 * otherwise. It completes once its effect is visible in the local store. A call is one such request
 * in progress. See member.h.
 */
#include <string.h>

#include "base/limits/swarm/raft.h"
#include "base/limits/swarm/stack.h"
#include "base/mem.h"
#include "base/table/table_packed.h"
#include "manager/control/control_audit.h"
#include "manager/member/deferred_audit.h"
#include "manager/member/manager_impl.h"
#include "manager/member/tag_check.h"
#include "manager/replica/membership.h"

/* How long to wait for the local store to reach the version in the leader's response. */
#define CATCH_UP_MS 10000
#define LEADER_MS 3000     /* the least wait for a leader; see leader_wait_ms() */
#define LEADER_ELECTIONS 3 /* the same in election timeouts */
#define LEADER_POLL_MS 20  /* polling interval during that wait */
#define YIELD_MS 50        /* delay between responding and transferring leadership */

enum call_state {
	CALL_WRITE,   /* in the local write queue */
	CALL_CONNECT, /* waiting for a connection to the leader */
	CALL_UNVOTE,  /* waiting for the target manager to stop being a voter */
	CALL_SENT,    /* sent to the leader */
	CALL_CATCHUP, /* committed, but not yet applied here */
	CALL_READ,    /* waiting for a local barrier */
	CALL_YIELD,   /* waiting for a new leader to execute it */
	CALL_LEADER,  /* only waiting for a leader to be elected */
	CALL_TAGS,    /* waiting for the check of an unchanged stack's tags */
	CALL_RECORDS, /* committed, and writing the audit records that did not fit */
};

struct manager_call {
	struct manager *manager;
	enum call_state state;
	control_done done; /* NULL once cancelled or completed */
	void *arg;
	struct control_request *request; /* a copy, made if the request has to wait here */
	bool packed;                     /* that copy is a single allocation */
	struct control_answer answer;
	struct replica_op op;
	struct proposer_read read;
	struct tag_check *tags;
	struct deferred_audit *deferred;
	uint64_t sent_id;
	bool entering;   /* the function that started the call has not returned yet */
	bool ended;      /* it completed while `entering` was set */
	bool unvoting;   /* it must call membership_unvote_end() */
	bool reading;    /* a read barrier, which fails unless we catch up */
	bool confirming; /* its response was lost, but the store may still show that it succeeded */
	struct world_timer timer;
	uint64_t deadline_ms; /* deadline for a leader to be elected */
	struct manager_call *prev, *next;
};

static struct manager_call *call_new(struct manager *m, control_done done, void *arg)
{
	struct manager_call *c = xcalloc(1, sizeof *c);

	c->manager = m;
	c->entering = true;
	c->done = done;
	c->arg = arg;
	c->next = m->calls;
	if (c->next)
		c->next->prev = c;
	m->calls = c;
	return c;
}

static void request_keep(struct manager_call *c, const struct control_request *r)
{
	if (c->request)
		return;
	c->request = table_dup_packed(&control_request_table, r);
	c->packed = c->request != NULL;
	if (!c->packed)
		c->request = table_dup(&control_request_table, r);
}

static void manager_call_free(struct manager_call *c)
{
	struct manager *m = c->manager;

	world_timer_stop(m->config.world, &c->timer);
	m->calls_waiting -= c->state == CALL_CONNECT;
	m->calls_behind -= c->state == CALL_CATCHUP;
	if (c->tags)
		(void)tag_check_end(c->tags);
	deferred_audit_free(c->deferred);
	if (c->unvoting)
		membership_unvote_end(m->membership);
	if (m->calls_next == c)
		m->calls_next = c->next;
	if (m->calls == c)
		m->calls = c->next;
	else
		c->prev->next = c->next;
	if (c->next)
		c->next->prev = c->prev;
	if (c->packed)
		free(c->request);
	else
		table_free(&control_request_table, c->request);
	table_done(&control_answer_table, &c->answer);
	free(c);
}

static void call_complete(struct manager_call *c, int status, const struct err *e)
{
	control_done done = c->done;

	c->done = NULL;
	if (done)
		done(c->arg, status, status == 0 ? &c->answer : NULL, e);
}

static void call_end(struct manager_call *c, int status, const struct err *e)
{
	call_complete(c, status, e);
	if (c->entering)
		c->ended = true;
	else
		manager_call_free(c);
}

/* Finishes starting a call. Returns it, or frees it and returns NULL if it has completed. */
static struct manager_call *call_entered(struct manager_call *c, int rc, const struct err *e)
{
	if (rc < 0) {
		call_complete(c, rc, e);
		c->ended = true;
	}
	c->entering = false;
	if (!c->ended)
		return c;
	manager_call_free(c);
	return NULL;
}

static int shutting_down(struct err *e)
{
	return err_set(e, -EAGAIN,
		       "this manager is shutting down: nothing was done; use another manager, or "
		       "try again");
}

/* Executing a request as the leader */

static int call_build(struct replica_op *op, struct control *control, struct err *e)
{
	struct manager_call *c = container_of(op, struct manager_call, op);
	size_t from = control->out->n;
	int rc = control_build(control, c->request, e);
	size_t first_record = control->out->n;

	c->answer.recorded = rc == 0 && control_audit(control, c->request, from);
	if (c->deferred)
		deferred_audit_take(c->deferred, control, first_record);
	return rc;
}

static int call_write(struct manager_call *c, const struct control_request *r, struct err *e);

/* Responds if no tag has moved. Otherwise runs the request again, which then records the checks. */
static void call_tags_finish(struct world_timer *t)
{
	struct manager_call *c = container_of(t, struct manager_call, timer);
	struct err e = ERR_INIT;

	if (!tag_check_apply(TAKE_PTR(c->tags), c->request->stack, c->answer.stack)) {
		call_end(c, 0, NULL);
		return;
	}
	c->entering = true;
	(void)call_entered(
		c, c->manager->closing ? shutting_down(&e) : call_write(c, c->request, &e), &e);
}

static void call_tags_checked(void *arg)
{
	struct manager_call *c = arg;

	world_timer_start(c->manager->config.world, &c->timer, 0);
}

/* Ends a call that has been executed here, unless it still has tags to check. */
static void call_executed(struct manager_call *c, int status, const struct err *e)
{
	struct manager *m = c->manager;

	if (status < 0 || !c->answer.stack || !c->answer.stack->unchecked.n) {
		call_end(c, status, e);
		return;
	}
	c->state = CALL_TAGS;
	c->tags = xcalloc(1, sizeof *c->tags);
	*c->tags = (struct tag_check){.done = call_tags_checked, .arg = c};
	c->tags->result = c->request->stack ? NULL : c->answer.stack;
	c->timer.fire = call_tags_finish;
	world_timer_start(m->config.world, &c->timer, LIMIT_STACK_TAGS_MS);
	if (m->closing)
		c->tags->found = STACK_TAGS_UNKNOWN;
	else
		m->tags_check(m, &c->answer.stack->unchecked, c->tags);
}

static int call_barrier(struct manager_call *c, struct err *e);

/* "Unchanged" is the result of a read, so it needs a barrier if another manager could be leading.
 */
static void call_written(struct replica_op *op, int status, uint64_t version, const struct err *e)
{
	struct manager_call *c = container_of(op, struct manager_call, op);
	const struct stack_result *stack = status == 0 ? c->answer.stack : NULL;
	struct err why = ERR_INIT;

	(void)version;
	if (status == -EMSGSIZE && c->answer.recorded && deferred_audit_retry(&c->deferred)) {
		if (call_write(c, c->request, &why) < 0)
			call_end(c, why.code, &why);
	} else if (status == 0 && c->deferred && c->state != CALL_RECORDS) {
		c->state = CALL_RECORDS;
		deferred_audit_write(c->deferred, op);
	} else if (!stack || stack->changed || stack->errors.n ||
		   !manager_has_other_voter(c->manager)) {
		call_executed(c, status, e);
	} else if (call_barrier(c, &why) < 0) {
		call_end(c, why.code, &why);
	}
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
 * Returns the manager that the request demotes or removes, or NULL if none or it is bound to fail.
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
	call_end(c, status, e);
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

static void served(void *arg, int status, const struct control_answer *answer, const struct err *e);

static int call_write(struct manager_call *c, const struct control_request *r, struct err *e)
{
	c->state = CALL_WRITE;
	request_keep(c, r);
	c->op = (struct replica_op){.build = call_build,
				    .done = call_written,
				    .answer = &c->answer,
				    .exclusive = r->stack != NULL,
				    .client = r->caller && c->done != served};
	return replica_write(c->manager->replica, &c->op, e);
}

static void call_unvoted(void *arg, int status, const struct err *e)
{
	struct manager_call *c = arg;
	struct err why = ERR_INIT;

	if (status == 0) {
		c->entering = true;
		status = call_write(c, c->request, &why);
		(void)call_entered(c, status, &why);
	} else {
		call_end(c, status, e);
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
	request_keep(c, r);
	c->state = CALL_UNVOTE;
	c->unvoting = true;
	return 1;
}

/* Forwarding a request to the leader */

static bool request_demotes(const struct control_request *r)
{
	return r && r->op == CONTROL_NODE_UPDATE && r->id && r->node &&
	       r->node->role == ROLE_WORKER;
}

/* Returns whether the node now has the spec that the call asked for. */
static bool demotion_is_applied(const struct manager_call *c)
{
	const struct control_request *r = c->request;
	const struct object *o;

	return store_resolve(manager_store(c->manager), KIND_NODE, r->id, &o, NULL) == 0 &&
	       o->version.index > r->version &&
	       table_equal(&node_spec_table, &((const struct node *)o)->spec, r->node);
}

static int unconfirmed(struct err *e)
{
	return err_set(e, -EINPROGRESS,
		       "the leader changed before the write was confirmed: its outcome is unknown; "
		       "check whether it took effect before trying again");
}

static void catch_up_timeout(struct world_timer *t)
{
	struct manager_call *c = container_of(t, struct manager_call, timer);
	struct err e = ERR_INIT;
	/* Any other write is committed, even though this manager lags. */
	int rc = c->confirming && !demotion_is_applied(c) ? unconfirmed(&e) : 0;

	if (c->reading)
		rc = err_set(&e, -EAGAIN,
			     "this manager has been behind the leader for %d s: its state may be "
			     "out of date; ask another manager, or try again",
			     CATCH_UP_MS / 1000);
	call_end(c, rc, &e);
}

static void call_catch_up(struct manager_call *c, uint64_t timeout_ms)
{
	c->state = CALL_CATCHUP;
	c->manager->calls_behind++;
	c->timer.fire = catch_up_timeout;
	world_timer_start(c->manager->config.world, &c->timer, timeout_ms);
}

/* Completes a call at shutdown. Calls that were proposed or forwarded have already completed. */
static void manager_call_stop(struct manager_call *c)
{
	struct err e = ERR_INIT;
	int rc = c->state != CALL_CATCHUP || c->reading ? shutting_down(&e) : 0;

	if (c->confirming)
		rc = unconfirmed(&e);
	call_end(c, rc, &e);
}

/*
 * Returns how long a request waits for an election, or for a connection to the new leader. Both
 * take longer on starved hosts.
 */
static uint64_t leader_wait_ms(struct manager *m)
{
	uint64_t election_ms = raft_node_election_ms(replica_raft(m->replica));

	return MAX_OF((uint64_t)LEADER_MS, LEADER_ELECTIONS * election_ms);
}

static bool call_wait_again(struct manager_call *c);

static void call_responded(void *arg, int status, const struct control_answer *answer,
			   const struct err *e)
{
	struct manager_call *c = arg;
	struct err lost = ERR_INIT;

	if (c->reading && (status == -EINPROGRESS || status == -EHOSTUNREACH)) {
		if (call_wait_again(c))
			return;
		e = &lost;
		status = err_set(&lost, -EHOSTUNREACH,
				 "the leader was lost before it responded: try again");
	}
	/* A leader that is demoted hands over first, which closes the connection to it. */
	if (status == -EINPROGRESS && request_demotes(c->request) && !c->manager->closing) {
		c->confirming = true;
		call_catch_up(c, demotion_is_applied(c) ? 0 : leader_wait_ms(c->manager));
		return;
	}
	if (status < 0 || answer->version <= store_version(manager_store(c->manager))) {
		if (status == 0)
			table_copy(&control_answer_table, &c->answer, answer);
		call_end(c, status, e);
		return;
	}
	table_copy(&control_answer_table, &c->answer, answer);
	call_catch_up(c, CATCH_UP_MS);
}

void manager_calls_applied(struct manager *m, uint64_t version)
{
	struct manager_call *c = m->calls;

	for (; c && m->calls_behind; c = m->calls_next) { /* a callback may cancel other calls */
		m->calls_next = c->next;
		if (c->state == CALL_CATCHUP &&
		    (c->confirming ? demotion_is_applied(c) : c->answer.version <= version))
			call_end(c, 0, NULL);
	}
}

/* Returns whether the request only updates the leader's memory and stores nothing. */
static bool request_is_volatile(const struct control_request *r)
{
	return r->op == CONTROL_NODES_ALIVE || r->op == CONTROL_TASKS_MEASURED ||
	       r->op == CONTROL_FOLLOW_POLL;
}

static int call_volatile(struct manager_call *c, const struct control_request *r, struct err *e)
{
	struct manager *m = c->manager;
	struct autoscale_view view = {0};
	int rc;

	if (r->op == CONTROL_NODES_ALIVE)
		m->alive(m, r);
	else if (r->op == CONTROL_TASKS_MEASURED)
		replica_measured(m->replica, r->loads.v, r->loads.n);
	else if (m->config.follow_poll)
		m->config.follow_poll(m->config.arg, r, &c->answer);
	if (r->op != CONTROL_TASKS_MEASURED || !r->id)
		return 0;
	rc = replica_autoscale(m->replica, r->id, &view, e);
	if (rc == 0)
		c->answer.autoscale = xmemdup(&view, sizeof view);
	return rc;
}

static void connect_timeout(struct world_timer *t);

/* Makes the call wait for a connection and returns 0, or returns the error if it cannot wait. */
static int call_wait(struct manager_call *c, const struct control_request *r, int rc, struct err *e)
{
	struct manager *m = c->manager;

	/* Fail immediately if there is no contact with a leader at all. */
	if (rc != -EHOSTUNREACH || request_is_volatile(r) ||
	    raft_node_is_leader(replica_raft(m->replica)) || manager_readable(m, NULL) < 0)
		return rc;
	if (m->calls_waiting >= LIMIT_PROPOSALS)
		return err_set(e, -EAGAIN,
			       "too many requests are waiting for the leader: try again");
	c->state = CALL_CONNECT;
	request_keep(c, r);
	c->timer.fire = connect_timeout;
	m->calls_waiting++;
	world_timer_start(m->config.world, &c->timer, leader_wait_ms(m));
	return 0;
}

static void call_read(struct proposer_read *read, int status, const struct err *e)
{
	struct manager_call *c = container_of(read, struct manager_call, read);
	struct err lost = ERR_INIT;

	c->answer.version = store_version(manager_store(c->manager));
	if (status == -EINPROGRESS) { /* "outcome unknown" applies only to writes */
		e = &lost;
		status = err_set(&lost, -EHOSTUNREACH,
				 "this manager lost leadership before it could respond: try again");
	}
	call_executed(c, status, e);
}

/* Also used for a read that was waiting for a leader when this manager was elected. */
static int call_barrier(struct manager_call *c, struct err *e)
{
	c->state = CALL_READ;
	c->read = (struct proposer_read){.done = call_read};
	return replica_barrier(c->manager->replica, &c->read, e);
}

/* Retries a read with the next leader, which is safe because reads are idempotent. */
static bool call_wait_again(struct manager_call *c)
{
	const struct control_request nothing = {.op = CONTROL_BARRIER};
	struct err e = ERR_INIT;

	if (c->manager->closing || !c->done)
		return false;
	if (raft_node_is_leader(replica_raft(c->manager->replica))) {
		c->entering = true;
		(void)call_entered(c, call_barrier(c, &e), &e);
		return true;
	}
	return call_wait(c, &nothing, -EHOSTUNREACH, &e) == 0;
}

/* Checks the caller early for the requests that can change Raft's membership before the write. */
static int call_authorise(struct manager *m, const struct control_request *r, struct err *e)
{
	if (r->op != CONTROL_NODE_UPDATE && r->op != CONTROL_NODE_REMOVE)
		return 0;
	return control_caller_check(manager_store(m), r, world_wall_ns(m->config.world), e);
}

/* Queues the request locally or forwards it. The call may complete before this returns. */
static int call_route(struct manager_call *c, const struct control_request *r, struct err *e)
{
	struct manager *m = c->manager;
	int rc;

	if (m->closing)
		return shutting_down(e);
	if (raft_node_is_leader(replica_raft(m->replica))) {
		if (c->reading)
			return call_barrier(c, e);
		rc = call_authorise(m, r, e);
		if (rc == 0)
			rc = leader_removal_check(m, r, e);
		if (rc == 0)
			rc = call_yield(c, r, e);
		if (rc == 0)
			rc = call_unvote(c, r, e);
		return rc == 0 ? call_write(c, r, e) : rc;
	}
	/* A manager that has just joined may leave before it has received the state. */
	rc = r->op == CONTROL_NODE_LEAVE ? 0 : manager_readable(m, e);
	return rc == 0 ? forward_send(m->forward, r, call_responded, c, &c->sent_id, e) : rc;
}

/*
 * Retries a waiting call. If there is still no connection, it keeps waiting unless `last` is set.
 */
static void call_retry(struct manager_call *c, bool last)
{
	struct manager *m = c->manager;
	struct err e = ERR_INIT;
	int rc;

	m->calls_waiting--;
	c->state = CALL_SENT; /* call_route() changes this if we are the leader */
	c->entering = true;
	rc = call_route(c, c->request, &e);
	if (rc == -EHOSTUNREACH && !last) {
		m->calls_waiting++;
		c->state = CALL_CONNECT;
		c->entering = false;
		return;
	}
	if (c->state != CALL_TAGS) /* which has restarted the timer */
		world_timer_stop(m->config.world, &c->timer);
	(void)call_entered(c, rc, &e);
}

static void connect_timeout(struct world_timer *t)
{
	call_retry(container_of(t, struct manager_call, timer), true);
}

void manager_calls_retry(struct manager *m)
{
	for (struct manager_call *c = m->calls; c; c = m->calls_next) {
		m->calls_next = c->next;
		if (c->state == CALL_CONNECT)
			call_retry(c, false);
	}
}

struct manager_call *manager_control(struct manager *m, const struct control_request *r,
				     control_done done, void *arg)
{
	struct manager_call *c = call_new(m, done, arg);
	struct err e = ERR_INIT;
	int rc;

	if (request_is_volatile(r) && raft_node_is_leader(replica_raft(m->replica)) &&
	    !m->closing) {
		rc = call_volatile(c, r, &e);
		call_complete(c, rc, &e);
		c->ended = true;
		return call_entered(c, 0, NULL);
	}
	c->state = CALL_SENT;
	c->reading = r->op == CONTROL_BARRIER;
	if (request_demotes(r))
		request_keep(c, r);
	rc = call_route(c, r, &e);
	if (rc < 0)
		rc = call_wait(c, r, rc, &e);
	return call_entered(c, rc, &e);
}

/*
 * A follower sends the leader a no-op, then waits until it has applied the version in the response.
 */
struct manager_call *manager_read_barrier(struct manager *m, control_done done, void *arg)
{
	const struct control_request nothing = {.op = CONTROL_BARRIER};

	return manager_control(m, &nothing, done, arg);
}

/* Returns true if the call keeps waiting. Otherwise `ret` is its result. */
static bool call_leader_await(struct manager_call *c, int *ret, struct err *e)
{
	struct manager *m = c->manager;

	/* During shutdown, the parts that manager_readable() uses may already be closed. */
	*ret = m->closing ? shutting_down(e) : manager_readable(m, e);
	/* The deadline is needed because catching up can take long even when there is a leader. */
	if (*ret != -EHOSTUNREACH || world_mono_ms(m->config.world) >= c->deadline_ms ||
	    raft_node_silence_ms(replica_raft(m->replica)) >= leader_wait_ms(m))
		return false;
	world_timer_start(m->config.world, &c->timer, LEADER_POLL_MS);
	return true;
}

static void leader_poll(struct world_timer *t)
{
	struct manager_call *c = container_of(t, struct manager_call, timer);
	struct err e = ERR_INIT;
	int rc;

	if (!call_leader_await(c, &rc, &e))
		call_end(c, rc, &e);
}

struct manager_call *manager_await(struct manager *m, control_done done, void *arg)
{
	struct manager_call *c = call_new(m, done, arg);
	struct err e = ERR_INIT;
	int rc;

	c->state = CALL_LEADER;
	c->deadline_ms = world_mono_ms(m->config.world) + (m->closing ? 0 : leader_wait_ms(m));
	c->timer.fire = leader_poll;
	if (!call_leader_await(c, &rc, &e)) {
		call_complete(c, rc, &e);
		c->ended = true;
	}
	return call_entered(c, 0, NULL);
}

void manager_cancel(struct manager_call *c)
{
	if (!c)
		return;
	c->done = NULL;
	switch (c->state) {
	case CALL_WRITE:
		if (replica_cancel(c->manager->replica, &c->op))
			manager_call_free(c);
		break; /* a write in flight continues, and frees the call when it completes */
	case CALL_SENT:
		forward_cancel(c->manager->forward, c->sent_id);
		manager_call_free(c);
		break;
	case CALL_CONNECT:
	case CALL_CATCHUP:
	case CALL_LEADER:
	case CALL_TAGS:
		manager_call_free(c);
		break;
	case CALL_READ:
	case CALL_YIELD:
	case CALL_UNVOTE:
	case CALL_RECORDS:
		break;
	}
}

/* Requests from other managers */

static void served(void *arg, int status, const struct control_answer *answer, const struct err *e)
{
	forward_respond(arg, status, answer, e);
}

/* Returns whether the request is a client's write from a manager too old to name its caller. */
static bool caller_is_missing(struct manager *m, const char *sender,
			      const struct control_request *r)
{
	const struct node *n = store_node(manager_store(m), sender);

	return !r->caller && control_is_audited(r->op) && n &&
	       n->description.feature_level < FEATURE_ACCESS;
}

void manager_serve(struct manager *m, struct forward_in *in, const struct control_request *r)
{
	struct caller unknown = {.kind = CALLER_UNKNOWN,
				 .node = (char *)(uintptr_t)forward_sender(in)};
	struct control_request named = *r; /* shallow copy */
	struct err e = ERR_INIT;

	if (!raft_node_is_leader(replica_raft(m->replica))) {
		/* Never forward again: two managers that each think the other leads would loop. */
		forward_respond(in, err_set(&e, -EHOSTUNREACH, "this manager is not the leader"),
				NULL, &e);
		return;
	}
	if (caller_is_missing(m, unknown.node, r))
		named.caller = &unknown;
	(void)manager_control(m, &named, served, in);
}

void manager_calls_fail(struct manager *m)
{
	for (struct manager_call *c = m->calls; c; c = m->calls_next) {
		m->calls_next = c->next;
		manager_call_stop(c);
	}
}
