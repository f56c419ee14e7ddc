/*
 * Tests of an idle Raft group, with a clock that the test advances.
 *
 * After any idle period, a write must be committed and applied everywhere without waiting for a
 * heartbeat. A leader that gets no responses must step down in time. The disk and the network take
 * no time, so every delay is Raft's own.
 */
#include "unit/test.h"

#include <raft.h>
#include <stdio.h>
#include <string.h>

#include "base/limits/swarm/raft.h"
#include "base/mem.h"
#include "manager/raft/raft_node.h"
#include "manager/raft/raft_timeout.h"

#define NODES 3
#define ELECTION_MS 300
#define HEARTBEAT_MS 50

struct append {
	struct append *next;
	struct raft_io_append *req;
};

struct member {
	struct raft_io disk;
	struct raft_node *raft;
	char name[8];
	unsigned tick_ms;
	uint64_t ticked_ms;
	raft_io_tick_cb tick;
	struct append *first, **last;
	unsigned applied;
	bool cut, closed;
	bool starved; /* its process is paused, so messages to it queue up */
};

struct packet {
	struct packet *next;
	struct member *from, *to;
	size_t len;
	uint8_t bytes[];
};

static struct member members[NODES];
static struct packet *packets, **last_packet;
static struct packet *waiting, **last_waiting = &waiting; /* queued for the paused member */
static uint64_t now_ms, randomness;

/* ---- Clock and randomness ---- */

static uint64_t mono_ms(void *arg)
{
	return now_ms;
}

static int64_t wall_ns(void *arg)
{
	return (int64_t)now_ms * 1000000;
}

static void numbers(void *arg, void *p, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		randomness = randomness * 6364136223846793005u + 1442695040888963407u;
		((uint8_t *)p)[i] = (uint8_t)(randomness >> 56);
	}
}

static const struct world world = {.wall_ns = wall_ns, .mono_ms = mono_ms, .random = numbers};

/* ---- A disk that completes writes at once and stores nothing ---- */

static struct member *member_of(struct raft_io *io)
{
	return container_of(io, struct member, disk);
}

static int disk_init(struct raft_io *io, raft_id id, const char *address)
{
	return 0;
}

static void disk_close(struct raft_io *io, raft_io_close_cb cb)
{
	cb(io);
}

static struct raft_entry *first_entry(void)
{
	struct raft_entry *entry = raft_calloc(1, sizeof(*entry));
	struct raft_configuration c;

	raft_configuration_init(&c);
	assert_int_equal(raft_configuration_add(&c, 1, members[0].name, RAFT_VOTER), 0);
	entry->term = 1;
	entry->type = RAFT_CHANGE;
	assert_int_equal(raft_configuration_encode(&c, &entry->buf), 0);
	entry->batch = entry->buf.base;
	raft_configuration_close(&c);
	return entry;
}

static int disk_load(struct raft_io *io, raft_term *term, raft_id *vote,
		     struct raft_snapshot **snapshot, raft_index *start,
		     struct raft_entry *entries[], size_t *n)
{
	*snapshot = NULL;
	*term = *vote = 0;
	*start = 1;
	*n = 0;
	*entries = NULL;
	if (member_of(io) != &members[0])
		return 0;
	/* The first member's log has a configuration with only itself. */
	*term = *n = 1;
	*entries = first_entry();
	return 0;
}

static int disk_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick,
		      raft_io_recv_cb recv)
{
	struct member *m = member_of(io);

	m->tick_ms = msecs;
	m->ticked_ms = now_ms;
	m->tick = tick;
	return 0;
}

static int disk_term(struct raft_io *io, raft_term term)
{
	return 0;
}

static int disk_vote(struct raft_io *io, raft_id id)
{
	return 0;
}

static int disk_append(struct raft_io *io, struct raft_io_append *req,
		       const struct raft_entry entries[], unsigned n, raft_io_append_cb cb)
{
	struct member *m = member_of(io);
	struct append *a = xcalloc(1, sizeof(*a));

	req->cb = cb;
	a->req = req;
	*m->last = a;
	m->last = &a->next;
	return 0;
}

static int disk_truncate(struct raft_io *io, raft_index index)
{
	return 0;
}

static bool disk_work(struct member *m)
{
	struct append *a = m->first;

	if (!a)
		return false;
	m->first = a->next;
	if (!m->first)
		m->last = &m->first;
	a->req->cb(a->req, 0);
	free(a);
	return true;
}

/* ---- The network ---- */

static void net_send(void *arg, const char *peer, const void *p, size_t n)
{
	struct packet *packet = xmalloc(sizeof(*packet) + n);

	packet->next = NULL;
	packet->from = arg;
	packet->to = &members[peer[4] - '0'];
	packet->len = n;
	memcpy(packet->bytes, p, n);
	*last_packet = packet;
	last_packet = &packet->next;
}

static void net_send_snapshot(void *arg, const char *peer, struct raft_snapshot_out *out)
{
	raft_snapshot_out_free(out);
}

static bool net_work(void)
{
	struct packet *packet = packets;

	if (!packet)
		return false;
	packets = packet->next;
	if (!packets)
		last_packet = &packets;
	packet->next = NULL;
	if (packet->to->starved) {
		*last_waiting = packet;
		last_waiting = &packet->next;
		return true;
	}
	if (!packet->from->cut && !packet->to->cut && packet->to->raft)
		assert_int_equal(raft_node_receive(packet->to->raft, packet->from->name,
						   packet->bytes, packet->len, NULL),
				 0);
	free(packet);
	return true;
}

/* Runs the network and the disks until they are idle, without advancing the clock. */
static void settle(void)
{
	bool moved = true;

	while (moved) {
		moved = net_work();
		for (unsigned i = 0; i < NODES; i++)
			moved = disk_work(&members[i]) || moved;
	}
}

static void pass(unsigned ms)
{
	for (; ms > 0; ms--) {
		now_ms++;
		for (unsigned i = 0; i < NODES; i++) {
			struct member *m = &members[i];

			if (m->raft && !m->starved && now_ms - m->ticked_ms >= m->tick_ms) {
				m->ticked_ms = now_ms;
				m->tick(&m->disk);
			}
		}
		settle();
	}
}

/* ---- The group ---- */

static int state_apply(void *arg, uint64_t index, const void *p, size_t n, bool own,
		       uint64_t *ret_version)
{
	struct member *m = arg;

	*ret_version = ++m->applied;
	return 0;
}

static void start(unsigned i)
{
	struct member *m = &members[i];
	struct raft_node_config config = {
		.world = &world,
		.io = &m->disk,
		.id = i + 1,
		.node = m->name,
		.state = {.arg = m, .apply = state_apply},
		.transport = {.arg = m, .send = net_send, .send_snapshot = net_send_snapshot},
		.options = {.election_ms = ELECTION_MS, .heartbeat_ms = HEARTBEAT_MS},
	};
	struct err e = ERR_INIT;

	(void)snprintf(m->name, sizeof(m->name), "node%u", i);
	m->last = &m->first;
	m->disk = (struct raft_io){
		.version = 2,
		.init = disk_init,
		.close = disk_close,
		.load = disk_load,
		.start = disk_start,
		.set_term = disk_term,
		.set_vote = disk_vote,
		.append = disk_append,
		.truncate = disk_truncate,
		.capacity = 65535,
	};
	assert_ok(raft_node_new(&m->raft, &config, &e), &e);
	assert_ok(raft_node_start(m->raft, &e), &e);
	settle();
}

static void join(unsigned i)
{
	struct raft_node *leader = members[0].raft;
	struct err e = ERR_INIT;

	start(i);
	assert_ok(raft_node_add(leader, i + 1, members[i].name, NULL, NULL, &e), &e);
	pass(4 * HEARTBEAT_MS);
	assert_ok(raft_node_promote(leader, i + 1, NULL, NULL, &e), &e);
	pass(4 * HEARTBEAT_MS);
}

static unsigned written;

static void on_written(void *arg, int status, uint64_t version, const struct err *e)
{
	assert_int_equal(status, 0);
	written++;
}

/* Checks that a write is acknowledged and applied on all connected members in zero time. */
static void put(void)
{
	struct err e = ERR_INIT;
	unsigned before = written;

	assert_ok(raft_node_propose(members[0].raft, "x", 1, on_written, NULL, &e), &e);
	settle();
	assert_int_equal(written, before + 1);
	for (unsigned i = 1; i < NODES; i++) {
		if (members[i].raft && !members[i].cut)
			assert_int_equal(members[i].applied, members[0].applied);
	}
}

/* After a member was paused for long, the first write may wait for the next heartbeats. */
static void put_soon(void)
{
	struct err e = ERR_INIT;
	unsigned before = written;

	assert_ok(raft_node_propose(members[0].raft, "x", 1, on_written, NULL, &e), &e);
	pass(3 * HEARTBEAT_MS);
	assert_int_equal(written, before + 1);
	for (unsigned i = 1; i < NODES; i++)
		assert_int_equal(members[i].applied, members[0].applied);
}

static int setup(void **state)
{
	memset(members, 0, sizeof(members));
	packets = NULL;
	last_packet = &packets;
	now_ms = 1000;
	randomness = 7;
	start(0);
	assert_true(raft_node_is_leader(members[0].raft));
	put(); /* a leader adds no member until it has committed an entry */
	join(1);
	join(2);
	return 0;
}

static void on_closed(void *arg)
{
	((struct member *)arg)->closed = true;
}

static int teardown(void **state)
{
	for (unsigned i = 0; i < NODES; i++) {
		raft_node_close(TAKE_PTR(members[i].raft), on_closed, &members[i]);
		settle();
		assert_true(members[i].closed);
	}
	return 0;
}

static void test_write_after_silence(void **state)
{
	for (unsigned quiet = 0; quiet < 8 * HEARTBEAT_MS; quiet++) {
		pass(quiet);
		put();
	}
	assert_true(raft_node_is_leader(members[0].raft));
}

/* The commit index waits for an expected entry, but is sent at once if none follows after all. */
static void test_commit_index_waits_for_an_expected_entry(void **state)
{
	struct err e = ERR_INIT;

	raft_node_expect_entry(members[0].raft, true);
	assert_ok(raft_node_propose(members[0].raft, "x", 1, on_written, NULL, &e), &e);
	settle();
	assert_int_equal(members[1].applied + 1, members[0].applied);
	raft_node_expect_entry(members[0].raft, false);
	settle();
	assert_int_equal(members[1].applied, members[0].applied);
}

/* One unreachable follower must not slow down the others. */
static void test_write_while_one_is_away(void **state)
{
	members[2].cut = true;
	pass(2 * ELECTION_MS);
	for (unsigned quiet = 0; quiet < 4 * HEARTBEAT_MS; quiet++) {
		pass(quiet);
		put();
	}
	members[2].cut = false;
	pass(4 * HEARTBEAT_MS);
	put();
}

static void test_leader_alone_steps_down(void **state)
{
	struct err e = ERR_INIT;
	unsigned ms;

	pass(20 * ELECTION_MS + 17);
	members[0].cut = true;
	pass(ELECTION_MS - 2 * HEARTBEAT_MS);
	assert_true(raft_node_is_leader(members[0].raft));
	pass(3 * HEARTBEAT_MS);
	assert_false(raft_node_is_leader(members[0].raft));
	/* The time without a leader counts from when it stepped down itself. */
	assert_int_equal(raft_node_available(members[0].raft, &e), -EHOSTUNREACH);
	assert_int_equal(sscanf(e.msg, "this manager has not heard from a leader for %u ms", &ms),
			 1);
	assert_in_range(ms, 0, 3 * HEARTBEAT_MS);
	pass(4 * ELECTION_MS);
	assert_true(raft_node_is_leader(members[1].raft) || raft_node_is_leader(members[2].raft));
}

/* Resumes a paused member. As in libuv's loop, its timers run before it reads its sockets. */
static void wake(struct member *m)
{
	m->starved = false;
	m->ticked_ms = now_ms;
	m->tick(&m->disk);
}

static void hear(void)
{
	*last_packet = waiting;
	if (waiting)
		last_packet = last_waiting;
	waiting = NULL;
	last_waiting = &waiting;
	settle();
}

static uint64_t term_of(const struct member *m)
{
	struct raft_node_stats stats;

	raft_node_stats(m->raft, &stats);
	return stats.term;
}

static void test_a_starved_follower_hears_first(void **state)
{
	uint64_t term = term_of(&members[0]);

	for (unsigned ms = ELECTION_MS; ms < 4 * ELECTION_MS; ms += 7) {
		struct err e = ERR_INIT;

		members[1].starved = true;
		pass(ms);
		wake(&members[1]);
		/* It keeps its leader, since the silence was caused by its own pause. */
		assert_non_null(raft_node_leader(members[1].raft));
		hear();
		assert_ok(raft_node_available(members[1].raft, &e), &e);
		pass(2 * HEARTBEAT_MS);
	}
	assert_int_equal(term_of(&members[1]), term);
	put_soon();
}

/* A paused leader stays the leader as long as the followers have not timed out. */
static void test_a_starved_leader_leads_on(void **state)
{
	uint64_t term = term_of(&members[0]);
	unsigned long_ones = 0;

	for (unsigned ms = ELECTION_MS / 2; ms < 2 * ELECTION_MS; ms++) {
		members[0].starved = true;
		pass(ms);
		if (!raft_node_leader(members[1].raft) || !raft_node_leader(members[2].raft) ||
		    term_of(&members[1]) != term)
			break;
		long_ones += ms > ELECTION_MS;
		wake(&members[0]);
		hear();
		assert_true(raft_node_is_leader(members[0].raft));
		put_soon();
	}
	assert_true(long_ones > 0);
	wake(&members[0]);
	hear();
}

static struct member *leader_find(void)
{
	for (unsigned i = 0; i < NODES; i++)
		if (!members[i].cut && raft_node_is_leader(members[i].raft))
			return &members[i];
	return NULL;
}

static void stall(struct member *m, unsigned ms)
{
	m->starved = true;
	pass(ms);
	wake(m);
	hear();
}

/* Stalls the two connected members in turn, for up to three election timeouts. */
static void starve(unsigned rounds)
{
	for (unsigned i = 0; i < rounds; i++) {
		uint16_t random;

		numbers(NULL, &random, sizeof(random));
		stall(&members[i % 2], random % (3 * ELECTION_MS));
		pass(HEARTBEAT_MS);
	}
}

/* Returns the time until the others have replaced a leader that is cut off. */
static unsigned failover_ms(void)
{
	unsigned ms = 0;

	assert_non_null(leader_find());
	leader_find()->cut = true;
	for (; !leader_find() && ms < 10 * LIMIT_ELECTION_MS; ms++)
		pass(1);
	return ms;
}

static void test_a_starved_group_keeps_its_leader_and_recovers_its_fast_failover(void **state)
{
	uint64_t term;

	members[2].cut = true;
	starve(20);
	pass(2 * LIMIT_ELECTION_MS);
	term = term_of(&members[0]);
	starve(500);
	assert_int_equal(term_of(&members[0]), term);
	assert_non_null(leader_find());

	members[2].cut = false;
	pass(5 * RAFT_STALL_HALF_LIFE_MS);
	assert_in_range(failover_ms(), 1, 2 * ELECTION_MS + HEARTBEAT_MS);
}

static void test_one_long_pause_does_not_delay_a_failover(void **state)
{
	stall(&members[1], 60000);
	pass(4 * HEARTBEAT_MS);
	assert_in_range(failover_ms(), 1, 2 * ELECTION_MS + HEARTBEAT_MS);
}

static void test_the_election_timeout_grows_only_to_its_limit(void **state)
{
	struct raft_timeout t = {0};

	assert_int_equal(raft_timeout_update(&t, ELECTION_MS, UINT64_MAX, 1), ELECTION_MS);
	assert_int_equal(raft_timeout_update(&t, ELECTION_MS, UINT64_MAX, 2), LIMIT_ELECTION_MS);
	assert_int_equal(raft_timeout_update(&t, 2 * LIMIT_ELECTION_MS, 0, 3),
			 2 * LIMIT_ELECTION_MS);
}

static void test_a_member_with_a_full_disk_cannot_store(void **state)
{
	members[1].disk.capacity = 0;
	pass(2 * HEARTBEAT_MS);
	assert_true(raft_node_is_responsive(members[0].raft, 2));
	assert_false(raft_node_can_store(members[0].raft, 2));
	assert_true(raft_node_can_store(members[0].raft, 1));
	assert_true(raft_node_can_store(members[0].raft, 3));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_commit_index_waits_for_an_expected_entry,
						setup, teardown),
		cmocka_unit_test_setup_teardown(test_write_after_silence, setup, teardown),
		cmocka_unit_test_setup_teardown(test_write_while_one_is_away, setup, teardown),
		cmocka_unit_test_setup_teardown(test_leader_alone_steps_down, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_starved_follower_hears_first, setup,
						teardown),
		cmocka_unit_test_setup_teardown(test_a_starved_leader_leads_on, setup, teardown),
		cmocka_unit_test_setup_teardown(
			test_a_starved_group_keeps_its_leader_and_recovers_its_fast_failover, setup,
			teardown),
		cmocka_unit_test_setup_teardown(test_one_long_pause_does_not_delay_a_failover,
						setup, teardown),
		cmocka_unit_test(test_the_election_timeout_grows_only_to_its_limit),
		cmocka_unit_test_setup_teardown(test_a_member_with_a_full_disk_cannot_store, setup,
						teardown),
	};

	return RUN_TESTS(tests);
}
