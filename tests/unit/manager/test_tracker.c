/*
 * Tests of the image tracker: which source each node is told to download from.
 *
 * The test plays the nodes and advances the clock. Node 0 is the manager.
 */
#include "unit/test.h"

#include <stdio.h>
#include <string.h>

#include "base/limits/swarm/share.h"
#include "manager/share/tracker.h"

#define NODES_MAX 1000
#define TEXT(s) ((char *)(s))

struct player {
	char name[12];
	struct share_report says; /* its strings are borrowed */
	struct share_order order;
	bool mute, down;
};

static struct {
	struct tracker *tracker;
	struct share_name image;
	struct player nodes[NODES_MAX];
	unsigned n, looks, answered;
	uint64_t now_ms;
} rig;

static struct player *player_of(const char *name)
{
	return &rig.nodes[strtoul(name, NULL, 10)];
}

static void on_nodes(void *arg, struct idset *ret)
{
	for (unsigned i = 0; i < rig.n; i++)
		(void)idset_add(ret, rig.nodes[i].name);
}

static bool on_is_up(void *arg, const char *node)
{
	return !player_of(node)->down;
}

static void on_order(void *arg, const struct share_order *o)
{
	struct player *p;

	if (o->kind == SHARE_LOOKUP) {
		rig.looks++;
		return;
	}
	p = player_of(o->node);
	table_done(&share_order_table, &p->order);
	table_copy(&share_order_table, &p->order, o);
	p->says.rank = o->rank;
}

static void leader_change(void)
{
	tracker_free(rig.tracker);
	rig.tracker = tracker_new(
		&(struct tracker_config){.nodes = on_nodes, .is_up = on_is_up, .order = on_order});
}

static void rig_done(void)
{
	tracker_free(rig.tracker);
	for (unsigned i = 0; i < rig.n; i++) {
		table_done(&share_order_table, &rig.nodes[i].order);
		strs_done(&rig.nodes[i].says.avoid);
	}
	memset(&rig, 0, sizeof rig);
}

static void rig_init(unsigned n, const char *digest)
{
	rig.n = n;
	rig.now_ms = 1000000;
	rig.image = (struct share_name){TEXT("app:1"), TEXT(digest), TEXT("linux/amd64"), NULL};
	for (unsigned i = 0; i < n; i++) {
		(void)snprintf(rig.nodes[i].name, sizeof rig.nodes[i].name, "%u", i);
		rig.nodes[i].says.node = rig.nodes[i].says.addr = rig.nodes[i].name;
	}
	leader_change();
}

static void report(unsigned i)
{
	rig.nodes[i].says.name = rig.image;
	if (!rig.nodes[i].mute)
		tracker_report(rig.tracker, &rig.nodes[i].says, i == 0, rig.now_ms);
}

static void say(unsigned i, enum share_state state, const char *id)
{
	rig.nodes[i].says.state = state;
	rig.nodes[i].says.id = TEXT(id);
	report(i);
}

/* Advances the clock. Nodes answer lookups and repeat pending pulls, and the tracker runs. */
static void pass(uint64_t ms)
{
	rig.now_ms += ms;
	for (unsigned i = 0; i < rig.n; i++)
		if (rig.answered < rig.looks || rig.nodes[i].says.state == SHARE_PENDING)
			report(i);
	rig.answered = rig.looks;
	while (tracker_step(rig.tracker, rig.now_ms) <= rig.now_ms)
		;
}

static unsigned told(enum share_kind kind)
{
	unsigned ret = 0;

	for (unsigned i = 0; i < rig.n; i++)
		ret += rig.nodes[i].says.state == SHARE_PENDING && rig.nodes[i].order.kind == kind;
	return ret;
}

/* Lets every node that has a source start seeding, until none waits. Returns the rounds needed. */
static unsigned spread(void)
{
	unsigned rounds = 0;

	do {
		pass(1);
		for (struct player *p = rig.nodes; p < rig.nodes + rig.n; p++) {
			p->says.at_registry = p->order.kind == SHARE_REGISTRY;
			if (p->order.kind != SHARE_WAIT)
				p->says.id = TEXT("id");
		}
		assert_true(++rounds < 100);
	} while (told(SHARE_WAIT));
	return rounds;
}

static void all_want(void)
{
	for (unsigned i = 0; i < rig.n; i++)
		say(i, SHARE_PENDING, NULL);
}

/* Checks that no node downloads from a later one, and that none sends more than `copies` copies. */
static void assert_flows(double copies)
{
	static double sends[NODES_MAX];

	memset(sends, 0, sizeof sends);
	for (unsigned i = 0; i < rig.n; i++) {
		const struct share_order *o = &rig.nodes[i].order;

		LIST_EACH (source, &o->sources) {
			const struct player *p = player_of(source->node);

			assert_true(p->says.state == SHARE_HAS || p->order.rank < o->rank);
			sends[p - rig.nodes] += 1.0 / (double)o->sources.n;
			assert_true(sends[p - rig.nodes] < copies + 0.001);
		}
	}
}

static void test_a_thousand_take_it_from_the_registry_once(void **state)
{
	rig_init(NODES_MAX, "digest");
	all_want();
	assert_in_range(spread(), 2, 12);
	assert_int_equal(told(SHARE_REGISTRY), 1);
	assert_int_equal(rig.looks, 1);
	assert_int_equal(rig.nodes[NODES_MAX / 2].order.sources.n, LIMIT_SHARE_SOURCES);
	assert_flows(LIMIT_SHARE_COPIES);
	rig_done();
}

static void test_a_new_leader_goes_on_with_the_old_order(void **state)
{
	rig_init(100, "digest");
	all_want();
	(void)spread();
	leader_change();
	for (unsigned i = rig.n; i-- > 0;)
		report(i);
	(void)spread();
	assert_int_equal(told(SHARE_REGISTRY), 1);
	assert_flows(2 * LIMIT_SHARE_COPIES);
	rig_done();
}

static void test_one_takes_the_place_of_a_silent_puller(void **state)
{
	rig_init(100, "digest");
	all_want();
	(void)spread();
	pass(0);
	rig.nodes[0].mute = true;
	pass(LIMIT_SHARE_SILENCE_MS - 1);
	pass(0);
	assert_int_equal(told(SHARE_REGISTRY), 1);
	pass(1000);
	(void)spread();
	assert_int_equal(rig.nodes[1].order.kind, SHARE_REGISTRY);
	assert_int_equal(told(SHARE_TAKE), 98);
	rig_done();
}

static void test_failures_at_the_registry_reach_all_soon(void **state)
{
	unsigned rounds = 0;

	rig_init(100, "digest");
	all_want();
	for (; told(SHARE_WAIT); rounds++) {
		pass(1);
		assert_true(rounds > 1 || told(SHARE_REGISTRY) == 1);
		for (unsigned i = 0; i < rig.n; i++)
			if (rig.nodes[i].order.kind == SHARE_REGISTRY)
				say(i, SHARE_FAILED, NULL);
	}
	assert_in_range(rounds, 3, 5);
	rig_done();
}

static void test_what_a_tag_stands_for(void **state)
{
	rig_init(5, NULL);
	rig.nodes[2].says.created_ns = 2;
	say(1, SHARE_HAS, "old");
	say(2, SHARE_HAS, "new");
	say(3, SHARE_PENDING, NULL);
	pass(1);
	assert_int_equal(rig.nodes[3].order.kind, SHARE_RESOLVE);
	rig.nodes[3].says.unlisted = true;
	pass(1);
	assert_string_equal(rig.nodes[3].order.id, "new");
	assert_int_equal(rig.nodes[3].order.sources.n, 1);
	say(0, SHARE_HAS, "old");
	say(4, SHARE_PENDING, NULL);
	pass(1);
	assert_string_equal(rig.nodes[4].order.id, "old");
	assert_int_equal(rig.nodes[4].order.sources.n, 2);
	rig_done();
}

static void test_a_mute_node_holds_the_others_up_for_a_while(void **state)
{
	rig_init(3, "digest");
	rig.nodes[2].mute = true;
	say(1, SHARE_PENDING, NULL);
	pass(LIMIT_SHARE_LOOKUP_MS - 1);
	assert_int_equal(told(SHARE_WAIT), 1);
	pass(1);
	assert_int_equal(told(SHARE_REGISTRY), 1);
	rig_done();
}

static void test_behind_a_firewall_managers_come_next_and_then_the_registry(void **state)
{
	struct player *taker = &rig.nodes[20];

	rig_init(21, "digest");
	for (unsigned i = 0; i < 20; i++)
		say(i, SHARE_HAS, "id");
	say(20, SHARE_PENDING, NULL);
	for (int round = 0; round < 2; round++) {
		pass(1);
		assert_int_equal(taker->order.kind, SHARE_TAKE);
		LIST_EACH (source, &taker->order.sources) {
			assert_int_equal(player_of(source->node) == rig.nodes, round == 1);
			strs_add(&taker->says.avoid, source->node);
		}
	}
	pass(1);
	assert_int_equal(taker->order.kind, SHARE_REGISTRY);
	rig_done();
}

static void test_an_update_node_by_node_asks_all_once(void **state)
{
	rig_init(10, "digest");
	for (unsigned i = 0; i < rig.n; i++) {
		say(i, SHARE_PENDING, NULL);
		pass(1);
		assert_int_equal(rig.nodes[i].order.kind, i ? SHARE_TAKE : SHARE_REGISTRY);
		say(i, SHARE_HAS, "id");
		pass(2000);
	}
	assert_int_equal(rig.looks, 1);
	assert_true(tracker_step(rig.tracker, rig.now_ms + 30000) == UINT64_MAX);
	rig_done();
}

static void test_who_begins_anew_is_no_source_of_those_before_it(void **state)
{
	rig_init(3, "digest");
	all_want();
	(void)spread();
	pass(1);
	rig.nodes[1].says.rank = 0;
	say(1, SHARE_PENDING, NULL);
	say(0, SHARE_LACKS, NULL);
	rig.nodes[0].says.rank = 0;
	rig.nodes[0].says.at_registry = false;
	say(0, SHARE_PENDING, NULL);
	(void)spread();
	assert_int_equal(rig.nodes[2].order.kind, SHARE_REGISTRY);
	assert_flows(LIMIT_SHARE_COPIES);
	rig_done();
}

static void test_a_holder_that_missed_the_question_is_asked_again(void **state)
{
	rig_init(2, NULL);
	rig.nodes[0].mute = true;
	say(0, SHARE_HAS, "id");
	say(1, SHARE_PENDING, NULL);
	pass(1);
	rig.nodes[0].mute = false;
	pass(1000);
	pass(1);
	assert_int_equal(told(SHARE_TAKE), 1);
	rig_done();
}

static void test_a_holder_that_is_down_is_forgotten(void **state)
{
	rig_init(3, "digest");
	say(0, SHARE_HAS, "id");
	say(1, SHARE_HAS, "id");
	say(2, SHARE_PENDING, NULL);
	pass(1);
	assert_int_equal(rig.nodes[2].order.sources.n, 2);
	rig.nodes[1].down = true;
	pass(1000);
	pass(1);
	assert_int_equal(rig.nodes[2].order.sources.n, 1);
	rig_done();
}

static void test_in_a_large_swarm_the_newest_is_found_and_remembered(void **state)
{
	rig_init(NODES_MAX, NULL);
	rig.nodes[NODES_MAX - 1].says.created_ns = 1;
	for (unsigned i = 3; i < rig.n; i++)
		say(i, SHARE_HAS, i == NODES_MAX - 1 ? "new" : "old");
	for (unsigned i = 1; i < 3; i++) {
		rig.nodes[i].says.unlisted = true;
		say(i, SHARE_PENDING, NULL);
		pass(1);
		assert_string_equal(rig.nodes[i].order.id, "new");
		say(i, SHARE_HAS, "new");
		pass(2000);
	}
	assert_int_equal(rig.looks, 1);
	rig_done();
}

static void test_bounds(void **state)
{
	char ref[16];

	rig_init(NODES_MAX, "digest");
	for (unsigned i = 0; i < 300; i++)
		say(i, SHARE_HAS, "id");
	for (unsigned i = 300; i < rig.n; i++)
		say(i, SHARE_PENDING, NULL);
	pass(1);
	assert_int_equal(told(SHARE_TAKE), LIMIT_SHARE_HOLDERS * LIMIT_SHARE_COPIES);
	rig_done();
	rig_init(1, "digest");
	rig.image.ref = ref;
	for (unsigned i = 0; i <= LIMIT_SHARE_SEARCHES; i++) {
		(void)snprintf(ref, sizeof ref, "app:%u", i);
		say(0, SHARE_PENDING, NULL);
	}
	assert_int_equal(rig.looks, LIMIT_SHARE_SEARCHES);
	rig_done();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_a_thousand_take_it_from_the_registry_once),
		TEST(test_a_new_leader_goes_on_with_the_old_order),
		TEST(test_one_takes_the_place_of_a_silent_puller),
		TEST(test_failures_at_the_registry_reach_all_soon),
		TEST(test_what_a_tag_stands_for),
		TEST(test_a_mute_node_holds_the_others_up_for_a_while),
		TEST(test_behind_a_firewall_managers_come_next_and_then_the_registry),
		TEST(test_an_update_node_by_node_asks_all_once),
		TEST(test_who_begins_anew_is_no_source_of_those_before_it),
		TEST(test_a_holder_that_missed_the_question_is_asked_again),
		TEST(test_a_holder_that_is_down_is_forgotten),
		TEST(test_in_a_large_swarm_the_newest_is_found_and_remembered),
		TEST(test_bounds),
	};

	return RUN_TESTS(tests);
}
