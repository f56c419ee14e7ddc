/*
 * Demotes managers that will never come back.
 *
 * A manager may join and never start, because the join response or the node itself was lost. It may
 * also leave without giving up its role, for example if it was being promoted at that moment or
 * could not read its log. The leader turns such a node into a worker that is down.
 */
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "manager/member/manager_impl.h"
#include "manager/store/store_index.h"
#include "model/swarm/status_codes.h"

#define CHECK_MS 5000
#define ABSENT_NS (30 * NS_PER_SEC) /* counted from when the node joined */

static bool absent_is_member(struct manager *m, const char *node)
{
	const struct raft_member *v;
	size_t n = raft_node_members(replica_raft(m->replica), &v);

	for (size_t i = 0; i < n; i++)
		if (strcmp(v[i].node, node) == 0)
			return true;
	return false;
}

/* A node that has ever opened a session, or is in the Raft configuration, may still return. */
static bool never_started(struct manager *m, const struct node *n, int64_t now)
{
	return n->manager && !n->description.engine.version && now - n->o.created > ABSENT_NS &&
	       !absent_is_member(m, n->o.id);
}

static bool is_absent(struct manager *m, const struct node *n, int64_t now)
{
	return n->spec.role == ROLE_MANAGER && strcmp(n->o.id, m->node) != 0 &&
	       manager_reachability(m, n->o.id) != REACHABILITY_REACHABLE &&
	       (node_has_left(&n->status) || never_started(m, n, now));
}

static void absent_demoted(void *arg, int status, const struct control_answer *answer,
			   const struct err *e)
{
	struct manager *m = arg;

	(void)answer;
	m->absent_call = NULL;
	if (status < 0)
		log_debug("cannot demote an absent manager: %s", err_text(e));
}

static void absent_fire(struct world_timer *t)
{
	struct manager *m = container_of(t, struct manager, absent);
	struct control_request r = {.op = CONTROL_NODE_LEAVE};
	const struct node *n;
	struct store_search w;
	int64_t now;

	if (!replica_is_leading(m->replica) || m->closing)
		return;
	world_timer_start(m->config.world, t, CHECK_MS);
	now = manager_now_ns(m);
	store_search_start(&w, manager_store(m), store_range_all(KIND_NODE, INDEX_MANAGER));
	while (!m->absent_call && (n = store_search_next(&w))) {
		if (!is_absent(m, n, now))
			continue;
		log_warn("node %s is a manager but %s: demoting it to a worker and marking it "
			 "down; remove it with `node rm`",
			 n->o.id,
			 node_has_left(&n->status) ? "has left" : "never started after joining");
		r.id = n->o.id;
		m->absent_call = manager_control(m, &r, absent_demoted, m);
		return;
	}
}

void manager_absent_watch(struct manager *m, bool leading)
{
	m->absent.fire = absent_fire;
	if (leading)
		world_timer_start(m->config.world, &m->absent, CHECK_MS);
	else
		world_timer_stop(m->config.world, &m->absent);
}
