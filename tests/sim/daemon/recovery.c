/*
 * Recovering a swarm from a surviving manager after the quorum is permanently lost.
 *
 * Writes that the survivor had applied must still exist afterwards. Those that only the other
 * managers had are lost.
 */
#include "manager/raft/raft_impl.h"
#include "manager/store/store.h"
#include "sim/daemon/story.h"

/* Uses the log, because a manager applies nothing after a restart until it hears from a leader. */
static raft_index log_length(const struct host *h)
{
	return raft_last_index(&h->node.raft->raft);
}

static struct host *furthest(const struct rig *r)
{
	struct host *best = NULL;

	for (unsigned i = 0; i < r->n_hosts; i++) {
		struct host *h = r->hosts[i];

		if (host_manages(h) && !h->node.past && log_length(h) &&
		    (!best || log_length(h) > log_length(best)))
			best = h;
	}
	return best;
}

bool voters_lost(const struct host *h)
{
	const struct raft_configuration *c = &h->node.raft->raft.configuration;
	unsigned voters = 0, there = 0;

	for (unsigned i = 0; i < c->n; i++) {
		voters += c->servers[i].role == RAFT_VOTER;
		there += c->servers[i].role == RAFT_VOTER && member_is_up(h->rig, c->servers[i].id);
	}
	return there <= voters / 2;
}

bool recovery_begin(struct story *s)
{
	struct host *h = furthest(s->rig);
	struct ask *a;

	if (!s->lost || !h || sim_leader(&s->rig->sim) || !voters_lost(h))
		return false;
	for (unsigned i = 0; i < s->writes; i++)
		s->held[i] = store_has_write(manager_store(h->manager), i);
	a = request_new(s, h, REQUEST_RECOVER);
	if (!a)
		return false;
	a->force = true; /* a minority with newer writes may have survived */
	h->recovers = true;
	request_begin(a);
	return a;
}

void recovery_founded(struct host *h)
{
	sim_record_anew(&h->node);
	story->recovered = h;
	story->truth.version = 0;
	story->truth.n_nodes = 0;
}

void recovery_judge(struct story *s, const struct host *h)
{
	s->recovered = NULL;
	for (unsigned i = 0; i < s->writes; i++) {
		if (store_has_write(manager_store(h->manager), i))
			continue;
		if (s->held[i] && s->acknowledged[i])
			sim_fail(&s->rig->sim,
				 "w%u was acknowledged, and %s has recovered without it", i,
				 h->node.name);
		s->acknowledged[i] = 0;
	}
}
