/*
 * Exchanges rollback marks and clock readings with the other managers.
 *
 * The marks expose an old copy of a manager's state before it can vote; see
 * manager/raft/rollback_detect.h. The clock readings feed manager/replica/clocks.h and the warning
 * about clock skew.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "manager/member/manager_impl.h"
#include "manager/raft/raft_link.h"

#define PERIOD_MS 10000 /* send interval; clocks can be changed at any time */
#define STORE_MS 250    /* the time allowed for storing a new mark before it is sent */
#define SKEW_MAX_NS (60 * NS_PER_SEC)
#define SKEW_EXPIRY_MS (3 * PERIOD_MS) /* a skew warning expires after this long */

bool manager_rollback_mark(void *arg, const char *node, struct rollback_mark *ret)
{
	struct manager *m = arg;
	struct raft_node_stats stats;

	if (!m->config.rollback_marks || m->closing ||
	    !rollback_marks_send(m->config.rollback_marks, node, ret))
		return false;
	raft_node_stats(replica_raft(m->replica), &stats);
	ret->last_index = stats.last_index;
	ret->term = stats.term;
	ret->wall_ns = world_wall_ns(m->config.world);
	return true;
}

/* Within one term, a member's log can never be shorter than its match index on the leader. */
static int rollback_mark_log_check(struct manager *m, const char *node,
				   const struct rollback_mark *other, struct err *e)
{
	uint64_t had = raft_node_acknowledged(replica_raft(m->replica), other->raft_id);
	struct raft_node_stats stats;

	raft_node_stats(replica_raft(m->replica), &stats);
	if (other->term != stats.term || other->last_index >= had)
		return 0;
	return err_set(e, -ESTALE,
		       "the state of manager %s is an old copy: it was restored and lacks changes "
		       "that it had acknowledged (its log ends at %" PRIu64 ", not %" PRIu64 ")",
		       node, other->last_index, had);
}

static bool is_skewed(const struct manager *m)
{
	return m->skew_node[0] && world_mono_ms(m->config.world) - m->skew_seen_ms < SKEW_EXPIRY_MS;
}

/* Logs clock skew once when it appears, and once when it ends. */
static void clock_compare(struct manager *m, const char *node, int64_t wall_ns)
{
	int64_t skew_ns = world_wall_ns(m->config.world) - wall_ns;
	bool logged = strcmp(m->skew_node, node) == 0;
	char by[DURATION_TEXT_MAX];

	if (skew_ns > -SKEW_MAX_NS && skew_ns < SKEW_MAX_NS) {
		if (!logged)
			return;
		log_info("the clocks of this manager and of %s agree again", node);
		m->skew_node[0] = '\0';
		return;
	}
	if (!logged && is_skewed(m))
		return;
	duration_format((skew_ns < 0 ? -skew_ns : skew_ns) / NS_PER_SEC * NS_PER_SEC, by);
	(void)snprintf(m->skew_warning, sizeof m->skew_warning,
		       "the clock of this manager is %s %s that of manager %s: certificates may be "
		       "rejected and schedules may run late; correct the clock that is wrong",
		       by, skew_ns > 0 ? "ahead of" : "behind", node);
	m->skew_seen_ms = world_mono_ms(m->config.world);
	if (logged)
		return;
	log_warn("%s", m->skew_warning);
	(void)snprintf(m->skew_node, sizeof m->skew_node, "%s", node);
}

const char *manager_clock_trouble(const struct manager *m)
{
	return is_skewed(m) ? m->skew_warning : NULL;
}

int manager_rollback_check(void *arg, const char *node, const struct rollback_mark *other,
			   struct err *e)
{
	struct manager *m = arg;
	int rc;

	if (!m->config.rollback_marks || m->closing)
		return 0;
	rc = rollback_marks_check(m->config.rollback_marks, node, other, e);
	if (rc == 0)
		rc = rollback_mark_log_check(m, node, other, e);
	if (rc == 0) {
		clock_compare(m, node, other->wall_ns);
		replica_clock(m->replica, other->raft_id, other->wall_ns);
	} else if (m->outdated != other->nonce) { /* log once, although it keeps reconnecting */
		log_warn("%s; ignoring it until it has fetched the state again", e->msg);
		m->outdated = other->nonce;
	}
	return rc;
}

void manager_outdated(void *arg, const struct err *why)
{
	struct manager *m = arg;

	if (m->config.outdated && !m->closing && !m->gone)
		m->config.outdated(m->config.arg, why);
}

static bool raft_state_differs(const struct raft_node_stats *a, const struct raft_node_stats *b)
{
	return a->term != b->term || a->voted_for != b->voted_for ||
	       a->last_index != b->last_index || a->commit_index != b->commit_index;
}

void manager_rollback_advance(struct manager *m)
{
	struct rollback_marks *marks = m->config.rollback_marks;
	uint64_t now = world_mono_ms(m->config.world);
	const struct raft_member *members;
	struct raft_node_stats stats;

	if (!marks || !m->periodic.fire || now - m->counted_ms < ROLLBACK_MARK_EVERY_MS ||
	    raft_node_members(replica_raft(m->replica), &members) == 1)
		return;
	raft_node_stats(replica_raft(m->replica), &stats);
	if (!raft_state_differs(&stats, &m->counted) && !rollback_marks_count_is_owed(marks))
		return;
	m->counted_ms = now;
	m->counted = stats;
	rollback_marks_count(marks);
	/* Until the others have the new mark, they accept any copy from the idle period. */
	world_timer_start(m->config.world, &m->periodic, STORE_MS);
}

static void periodic_fire(struct world_timer *t)
{
	struct manager *m = container_of(t, struct manager, periodic);

	if (m->closing)
		return;
	manager_leaderless_log(m);
	world_timer_start(m->config.world, t, PERIOD_MS);
	if (!m->config.rollback_marks)
		return;
	raft_link_notify(m->link);
	manager_rollback_advance(m);
	rollback_marks_save(m->config.rollback_marks);
}

void manager_periodic_start(struct manager *m)
{
	m->periodic.fire = periodic_fire;
	m->counted_ms = world_mono_ms(m->config.world);
	world_timer_start(m->config.world, &m->periodic, PERIOD_MS);
}
