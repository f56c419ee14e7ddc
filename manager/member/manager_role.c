/*
 * Reacts to changes in the roles of this and other managers.
 *
 * Streams are closed only on the basis of current state, because replaying the log passes through
 * times when the current leader was a worker. For this manager's own role, neither a refusal nor
 * its own log is conclusive. Both only raise a suspicion, which the node layer verifies with the
 * leader.
 */
#include <string.h>

#include "manager/member/manager_impl.h"
#include "manager/raft/raft_link.h"

#define REVIEW_MS 100    /* how often to recheck whether the state is current */
#define SUSPECT_MS 10000 /* how long our agent avoids this manager after a refusal */

static bool stream_review(struct stream *s, void *data)
{
	const struct stream_peer *peer = stream_peer(s);
	struct err e = ERR_INIT;

	if (peer->purpose != STREAM_DATA && manager_peer_check(data, peer, &e) == -EACCES)
		stream_close(s, -EACCES, e.msg);
	return true;
}

/* An unknown node counts as a manager, because a later state may contain it. */
static bool role_is_manager(void *arg, const char *node)
{
	const struct manager *m = arg;
	const struct node *n = store_node(replica_store(m->replica), node);

	return !n || n->spec.role == ROLE_MANAGER;
}

static void review(struct manager *m)
{
	if (!m->unreviewed || m->closing)
		return;
	if (!raft_node_is_current(replica_raft(m->replica))) {
		world_timer_start(m->config.world, &m->reviewing, REVIEW_MS);
		return;
	}
	m->unreviewed = false;
	raft_link_review(m->link, role_is_manager);
	stream_hub_each(m->config.hub, NULL, stream_review, m);
}

static void reviewing_fire(struct world_timer *t)
{
	review(container_of(t, struct manager, reviewing));
}

void manager_role_applied(struct manager *m)
{
	review(m);
}

void manager_role_swapped(struct manager *m)
{
	m->unreviewed = true;
}

/* This manager's own role */

static void suspicion(struct manager *m, const char *why)
{
	m->suspicion = why;
	m->suspected_ms = world_mono_ms(m->config.world);
	world_timer_start(m->config.world, &m->suspecting, 0);
}

static bool own_session_end(struct stream *s, void *data)
{
	(void)data;
	if (stream_peer(s)->purpose == STREAM_SESSION)
		stream_close(s, -EAGAIN,
			     "this node may no longer be a manager: use another manager");
	return true;
}

static void suspecting_fire(struct world_timer *t)
{
	struct manager *m = container_of(t, struct manager, suspecting);

	if (m->closing)
		return;
	stream_hub_each(m->config.hub, m->node, own_session_end, NULL);
	if (m->config.suspected)
		m->config.suspected(m->config.arg, m->suspicion);
}

bool manager_role_is_suspected(struct manager *m)
{
	if (m->gone)
		return true;
	return m->suspicion && !raft_node_is_leader(replica_raft(m->replica)) &&
	       world_mono_ms(m->config.world) - m->suspected_ms < SUSPECT_MS;
}

/*
 * A leader ignores refusals, because it has a quorum. A follower that is in contact with the leader
 * ignores refusals from other followers, which must be lagging. The last leader's refusal counts
 * even after its silence, because a leader stops sending to a member before it removes that.
 */
void manager_role_refused(struct manager *m, const char *node)
{
	struct raft_node *raft = replica_raft(m->replica);

	if (m->closing || raft_node_is_leader(raft))
		return;
	m->cut_off = m->cut_off || raft_node_followed_last(raft, node);
	if (m->cut_off || raft_node_available(raft, NULL) < 0)
		suspicion(m, "another manager refuses it");
}

void manager_role_lost(struct manager *m)
{
	m->gone = true;
}

static bool role_is_member(const struct node *n, uint64_t raft_id)
{
	return n && n->spec.role == ROLE_MANAGER && n->manager && n->manager->raft_id == raft_id;
}

void manager_role_changed(struct manager *m, const struct node *old, const struct node *cur)
{
	const char *was_at = old->manager ? old->manager->addr : NULL;
	const char *is_at = cur && cur->manager ? cur->manager->addr : NULL;

	if (!cur) { /* permanent, because node IDs are never reused */
		raft_link_forget(m->link, old->o.id);
		stream_hub_close_node(m->config.hub, old->o.id, -EACCES,
				      "this node was removed from the swarm");
	} else if (old->spec.role != cur->spec.role || !was_at != !is_at ||
		   (was_at && strcmp(was_at, is_at) != 0)) {
		m->unreviewed = true;
	}
	/* Compare Raft IDs, because the log may also contain a demotion under an earlier one. */
	if (strcmp(old->o.id, m->node) == 0 && role_is_member(old, m->config.raft_id) &&
	    !role_is_member(cur, m->config.raft_id)) {
		m->gone = true;
		suspicion(m, cur ? "the swarm's log says that it was demoted"
				 : "the swarm's log says that it was removed");
	}
}

void manager_role_init(struct manager *m)
{
	m->reviewing.fire = reviewing_fire;
	m->suspecting.fire = suspecting_fire;
}

void manager_role_stop(struct manager *m)
{
	world_timer_stop(m->config.world, &m->reviewing);
	world_timer_stop(m->config.world, &m->suspecting);
}
