/*
 * Promotion and demotion.
 *
 * A single manager may lag, so a role or refusal that it reports only makes this node request a
 * certificate (swarm_cert.c). The leader commits that request, which makes the role in the
 * certificate authoritative.
 *
 * Only such a response makes a manager set its Raft log aside. The log is deleted when a later
 * response shows that the swarm has a quorum without it. A role change restarts all components,
 * like a daemon restart, while containers keep running.
 */
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "node/swarm_impl.h"

#define CHANGE_AGAIN_MS 5000
/* How long our Raft ID may differ from the one a manager reports before we ask the leader. */
#define RAFT_ID_MISMATCH_MS 3000

static const char *role_name(const struct swarm *s)
{
	return s->state.role == ROLE_MANAGER ? "manager" : "worker";
}

/* ---- Unconfirmed reports ---- */

/*
 * A node that missed a demotion and re-promotion has a stale Raft ID and would get no messages.
 * Wait before acting, because the reporting manager may lag.
 */
static void raft_id_check(struct swarm *s, enum node_role role, uint64_t raft_id)
{
	if (role == ROLE_MANAGER && s->state.role == ROLE_MANAGER && raft_id != 0 &&
	    raft_id != s->state.raft_id)
		world_timer_start(&s->world, &s->raft_id_mismatch, RAFT_ID_MISMATCH_MS);
	else
		world_timer_stop(&s->world, &s->raft_id_mismatch);
}

static void raft_id_mismatch_fire(struct world_timer *t)
{
	swarm_role_suspected(container_of(t, struct swarm, raft_id_mismatch),
			     "the other managers have a different Raft ID for it");
}

void swarm_role_reported(struct swarm *s, enum node_role role, uint64_t raft_id)
{
	raft_id_check(s, role, raft_id);
	if (s->phase != SWARM_ACTIVE || s->new_key.len > 0)
		return;
	if (role != s->state.role || role != swarm_cert_role(s))
		swarm_cert_request(s);
}

void swarm_role_suspected(struct swarm *s, const char *why)
{
	if (s->phase != SWARM_ACTIVE || s->state.role != ROLE_MANAGER)
		return;
	if (!s->role_suspect.code) {
		(void)err_set(&s->role_suspect, -EAGAIN,
			      "this node may no longer be a manager of its swarm: %s. It keeps its "
			      "copy of the swarm's state until the leader confirms its role",
			      why);
		log_warn("%s", s->role_suspect.msg);
	}
	if (s->new_key.len == 0)
		swarm_cert_request(s);
}

void swarm_role_connected(struct swarm *s)
{
	if (s->phase == SWARM_ACTIVE && (s->role_suspect.code || s->log_is_aside))
		swarm_cert_request(s);
}

/* ---- The leader's response ---- */

static void aside_delete(struct swarm *s)
{
	struct err e = ERR_INIT;

	if (!s->log_is_aside)
		return;
	if (swarm_state_log_forget(s->dir, &e) < 0) {
		log_error("cannot remove the Raft log that this node had as a manager: %s", e.msg);
		return; /* retried with the next session */
	}
	s->log_is_aside = false;
}

bool swarm_role_certified(struct swarm *s, enum node_role role, uint64_t raft_id)
{
	bool another =
		role != s->state.role || (role == ROLE_MANAGER && raft_id != s->state.raft_id);

	aside_delete(s); /* it was set aside before this request */
	if (s->role_suspect.code && !another)
		log_info("the leader confirmed that this node is still a manager");
	s->role_suspect = ERR_INIT;
	return another;
}

/* ---- Changing the role ---- */

int swarm_role_log_reconcile(struct swarm *s, struct err *e)
{
	struct swarm_state *state = &s->state;
	uint64_t member = state->role == ROLE_MANAGER ? state->raft_id : 0;
	struct err why = ERR_INIT;
	int rc = 0;

	if (!member || (state->log_id && state->log_id != member))
		rc = swarm_state_log_aside(s->dir, e);
	s->log_is_aside = swarm_state_log_is_aside(s->dir);
	if (rc < 0 || state->log_id == member)
		return rc;
	state->log_id = member;
	if (swarm_state_update(s->dir, state, &why) < 0) /* saved with the next update */
		log_error("cannot save the Raft ID of this node's log: %s", why.msg);
	return 0;
}

void swarm_role_log_retire(struct swarm *s)
{
	struct err e = ERR_INIT;

	/* Save the role first, or the next start could vote as a manager with an empty log. */
	if (swarm_cert_save(s, &e) < 0 || swarm_role_log_reconcile(s, &e) < 0)
		log_error("cannot set aside the Raft log that this node had as a manager: %s",
			  e.msg);
}

static void change_failed(struct swarm *s)
{
	s->changing = false;
	if (s->closed)
		swarm_closed(s);
	else
		world_timer_start(&s->world, &s->change, CHANGE_AGAIN_MS);
}

void swarm_role_start(struct swarm *s)
{
	struct err e = ERR_INIT;
	int before = s->error.code;

	s->phase = s->damage.code ? SWARM_DAMAGED : SWARM_STARTING;
	s->error = s->damage;
	if (s->damage.code || swarm_start(s, &e) == 0)
		return;
	if (e.code != before) /* log each error once */
		log_error("cannot start this node as a swarm %s yet: %s", role_name(s), e.msg);
	s->error = e;
	s->changing = true;
	swarm_stop(s, change_failed);
}

static void change_start(struct swarm *s)
{
	swarm_role_start(s);
	if (s->phase == SWARM_ACTIVE && !s->error.code)
		log_info("this node is now a %s of its swarm", role_name(s));
}

static void change_stopped(struct swarm *s)
{
	s->changing = false;
	if (s->closed)
		swarm_closed(s);
	else
		change_start(s);
}

static void change_fire(struct world_timer *t)
{
	struct swarm *s = container_of(t, struct swarm, change);

	if (s->phase == SWARM_STARTING) {
		change_start(s);
	} else if (s->phase == SWARM_ACTIVE) {
		s->phase = SWARM_STARTING;
		s->changing = true;
		swarm_stop(s, change_stopped);
	}
}

void swarm_restart(struct swarm *s)
{
	world_timer_start(&s->world, &s->change, 0);
}

void swarm_role_init(struct swarm *s)
{
	s->raft_id_mismatch.fire = raft_id_mismatch_fire;
	s->change.fire = change_fire;
}

void swarm_role_stop(struct swarm *s)
{
	s->role_suspect = ERR_INIT;
	world_timer_stop(&s->world, &s->raft_id_mismatch);
	world_timer_stop(&s->world, &s->change);
}
