/*
 * The node's timer: when libraft ticks, and with which election timeout.
 *
 * A member ticks only when something can be due. A follower sleeps as long as heartbeats arrive, an
 * idle leader wakes up once for each heartbeat, and an idle sole member not at all.
 *
 * A member is in "contact" when a follower hears from its leader, or a leader from a quorum. Late
 * contact, late votes and late ticks are the stalls that raise the timeout (raft_timeout.h). The
 * raised timeout is for peers that may be slow. A peer whose connections have closed is not slow
 * but gone, so the configured timeout applies to it.
 */
#include <limits.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "manager/raft/raft_impl.h"

#define DOUBLINGS_MAX 16 /* keeps the backoff of elections from overflowing */

static bool is_sole_member(const struct raft_node *n)
{
	return node_state(n) == RAFT_LEADER && libraft_configuration(&n->raft)->n == 1;
}

/* Returns how late a tick may be before the process counts as having been paused. */
static unsigned tick_slack_ms(const struct raft_node *n)
{
	return n->options.election_ms / 6;
}

/* Contact */

/* On the leader, returns the latest time since which a quorum has responded. */
static uint64_t quorum_contact_ms(const struct raft_node *n, uint64_t now)
{
	const struct raft_configuration *c = libraft_configuration(&n->raft);
	uint64_t latest_first[LIMIT_MANAGERS] = {0};
	unsigned voters = 0;

	for (unsigned i = 0; i < c->n && i < LIMIT_MANAGERS; i++) {
		const struct raft_server *s = &c->servers[i];
		uint64_t ms = s->id == n->id ? now : node_response_ms(n, s->id);
		unsigned at;

		if (s->role != RAFT_VOTER)
			continue;
		for (at = voters++; at > 0 && latest_first[at - 1] < ms; at--)
			latest_first[at] = latest_first[at - 1];
		latest_first[at] = ms;
	}
	return latest_first[voters / 2];
}

static bool peer_is_connected(const struct raft_node *n, const char *peer)
{
	return !n->transport.is_connected || n->transport.is_connected(n->transport.arg, peer);
}

/* Returns whether the leader, or on the leader a quorum, may be merely slow. */
static bool contact_is_expected(const struct raft_node *n)
{
	const struct raft_configuration *c = libraft_configuration(&n->raft);
	const char *leader = raft_node_leader(n);
	unsigned voters = 0, connected = 0;

	if (node_state(n) != RAFT_LEADER)
		return leader && !n->timer.leader_resigned && peer_is_connected(n, leader);
	for (unsigned i = 0; i < c->n; i++) {
		const struct raft_server *s = &c->servers[i];

		if (s->role != RAFT_VOTER)
			continue;
		voters++;
		connected += s->id == n->id || peer_is_connected(n, s->address);
	}
	return connected > voters / 2;
}

/* Stalls */

static void stall_record(struct raft_node *n, uint64_t stall_ms, uint64_t now)
{
	unsigned configured = n->options.election_ms, ms;

	if (is_sole_member(n))
		n->timer.timeout = (struct raft_timeout){0};
	ms = raft_timeout_update(&n->timer.timeout, configured, stall_ms, now);
	if (ms > configured && n->election_ms == configured)
		log_info("raft: managers were repeatedly delayed by %u ms or more; raising the "
			 "election timeout from %u ms while that lasts",
			 n->timer.timeout.second_ms, configured);
	n->election_ms = ms;
}

/* Records the end of a silence. One that no timeout could bridge is an outage and not a stall. */
static void silence_record(struct raft_node *n, uint64_t since, uint64_t now)
{
	uint64_t silence = now - since, usual = n->timer.idle_heartbeat_ms;

	stall_record(n, silence > usual && silence < LIMIT_ELECTION_MS ? silence - usual : 0, now);
}

void node_timer_observe(struct raft_node *n, const char *peer, const struct raft_msg *msg)
{
	const struct raft_message *m = &msg->message;
	uint64_t now = world_mono_ms(n->world), term = raft_node_term(n);
	struct node_timer *t = &n->timer;

	switch (msg->kind) {
	case RAFT_MSG_APPEND:
		/* Only voters get heartbeats. */
		if (m->append_entries.term == t->leader_term && raft_role(&n->raft) == RAFT_VOTER)
			silence_record(n, n->contact_ms, now);
		t->leader_term = m->append_entries.term;
		t->leader_resigned = false;
		break;
	case RAFT_MSG_APPEND_RESULT:
		/* A slow minority delays nothing. This also counts after stepping down. */
		if (n->led_term == term &&
		    now - node_response_ms(n, msg->from) > t->idle_heartbeat_ms)
			silence_record(n, quorum_contact_ms(n, now), now);
		break;
	case RAFT_MSG_VOTE:
		if (m->request_vote.term > term && strcmp(peer, n->leader_node) == 0)
			t->leader_resigned = true;
		break;
	case RAFT_MSG_VOTE_RESULT:
		/* The voter, or its disk, took longer than the election lasted. */
		if (node_state(n) == RAFT_CANDIDATE && !m->request_vote_result.pre_vote &&
		    m->request_vote_result.term < term)
			stall_record(n, t->applied_ms, now);
		break;
	default:
		break;
	}
}

/* Ticks */

/*
 * Starts a grace period, in which nothing times out. After a pause of the process, messages may be
 * waiting in its sockets, and a leader has sent nothing that others could respond to. Each silence
 * gets only one. Its length is random, because all members may have been paused together.
 */
static void grace_start(struct raft_node *n, uint64_t contact_ms, uint64_t now)
{
	unsigned ms = n->options.election_ms;

	if (contact_ms < n->timer.grace_begin_ms)
		return;
	n->timer.grace_begin_ms = now;
	n->timer.grace_end_ms = now + ms / 2 + world_random_u64(n->world) % ms;
}

/* Returns the timeout without contact: the configured one, doubled for each term since a leader. */
static uint64_t backoff_ms(const struct raft_node *n)
{
	uint64_t terms = raft_node_term(n) - MAX_OF(n->timer.leader_term, n->led_term);
	uint64_t ms = (uint64_t)n->options.election_ms << MIN_OF(terms, (uint64_t)DOUBLINGS_MAX);

	return MIN_OF(ms, (uint64_t)n->election_ms);
}

static void timeout_apply(struct raft_node *n, uint64_t ms)
{
	/* libraft draws a new random deadline on each call, up to twice the timeout. */
	if (ms == n->timer.applied_ms)
		return;
	n->timer.applied_ms = (unsigned)MIN_OF(ms, (uint64_t)INT_MAX);
	raft_set_election_timeout(&n->raft, n->timer.applied_ms);
}

static void tick_fire(struct world_timer *timer)
{
	struct raft_node *n = container_of(timer, struct raft_node, timer.tick);
	struct node_timer *t = &n->timer;
	uint64_t now = world_mono_ms(n->world), late = now - MIN_OF(now, t->due_ms), contact, ms;
	bool leader = node_state(n) == RAFT_LEADER, expected = contact_is_expected(n), grace;

	t->due_ms = 0;
	if (leader && n->led_term != raft_node_term(n)) {
		n->led_term = raft_node_term(n);
		n->led_since_ms = libraft_elected_at(&n->raft);
	}
	contact = leader ? quorum_contact_ms(n, now) : n->contact_ms;
	stall_record(n, late, now);
	if (!expected)
		t->grace_end_ms = 0;
	else if (late >= tick_slack_ms(n))
		grace_start(n, contact, now);
	grace = now < t->grace_end_ms;
	ms = expected ? n->election_ms : backoff_ms(n);
	if (leader) {
		n->led_ms = now;
		/* The leader must tick to send heartbeats, so its grace is a longer timeout. */
		ms += grace ? now - contact : 0;
		libraft_count_responses_since(&n->raft, now - MIN_OF(ms, now - n->led_since_ms));
	}
	timeout_apply(n, ms);
	node_enter(n);
	if (leader || !grace)
		n->tick(&n->io);
	node_leave(n);
	if (!n->closing)
		node_send_tick(n);
}

static void tick_at(struct raft_node *n, uint64_t due_ms, uint64_t now)
{
	if (due_ms == n->timer.due_ms)
		return;
	n->timer.due_ms = due_ms;
	world_timer_start(n->world, &n->timer.tick, due_ms - now);
}

static void tick_within(struct raft_node *n, uint64_t ms, uint64_t now)
{
	uint64_t due_ms = now + MAX_OF(ms, (uint64_t)1);

	if (n->timer.due_ms == 0 || due_ms < n->timer.due_ms)
		tick_at(n, due_ms, now);
}

static void leader_schedule(struct raft_node *n, uint64_t now)
{
	struct node_timer *t = &n->timer;

	if (n->led_term != raft_node_term(n) || n->proposal.busy || n->change.kind != CHANGE_NONE ||
	    n->take.busy || n->send.source || n->send.reading)
		t->active_ms = now;
	/* Entries shift the times at which heartbeats are due, so an active leader ticks twice. */
	if (now - t->active_ms < n->options.election_ms)
		tick_within(n, n->options.heartbeat_ms / 2, now);
	/* The storage notices free space only if the event loop runs. */
	else if (!is_sole_member(n) || !raft_node_can_store(n, n->id))
		tick_within(n, t->idle_heartbeat_ms + 1ull, now); /* an early tick sends nothing */
}

static void follower_schedule(struct raft_node *n, uint64_t now)
{
	uint64_t overdue = n->contact_ms + n->options.election_ms - tick_slack_ms(n);
	uint64_t deadline = MAX_OF((uint64_t)raft_timeout(&n->raft), n->timer.grace_end_ms);
	uint64_t left = deadline - MIN_OF(deadline, now);

	/* Once the leader is overdue, poll for a closed connection and for our own pauses. */
	if (now < overdue && !n->send.source)
		tick_at(n, overdue, now);
	else
		tick_within(n, MIN_OF(left, (uint64_t)n->options.heartbeat_ms), now);
}

void node_timer_schedule(struct raft_node *n)
{
	if (node_state(n) == RAFT_LEADER)
		leader_schedule(n, world_mono_ms(n->world));
	else
		follower_schedule(n, world_mono_ms(n->world));
}

void node_timer_wake(struct raft_node *n)
{
	n->timer.active_ms = world_mono_ms(n->world);
	if (raft_node_is_leader(n))
		leader_schedule(n, n->timer.active_ms);
}

void node_timer_init(struct raft_node *n)
{
	n->timer.tick.fire = tick_fire;
	n->election_ms = n->options.election_ms;
	timeout_apply(n, n->election_ms);
}
