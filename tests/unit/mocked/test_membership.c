/*
 * Tests of how the leader reconciles the Raft configuration with the managers in the store.
 */
#include "unit/mocked/nodes.h"

#include <inttypes.h>

#include "manager/replica/membership.h"

#define RETRY_MS 500

static struct world world;
static struct membership *membership;
static struct raft_member members[3];
static size_t n_members;
static bool elected, leading;
static int raft_status;
static raft_change_done change_done;

static int change(const char *what, uint64_t id, raft_change_done cb)
{
	change_done = cb;
	return raft_status < 0 ? raft_status : event("%s %" PRIu64, what, id);
}

#define CHANGE (struct raft_node * n, uint64_t id, raft_change_done cb, void *arg, struct err *e)
STUB(raft_node_promote, int, CHANGE, change("promote", id, cb));
STUB(raft_node_demote, int, CHANGE, change("demote", id, cb));
STUB(raft_node_remove, int, CHANGE, change("remove", id, cb));
STUB(raft_node_add, int,
     (struct raft_node * n, uint64_t id, const char *node, raft_change_done cb, void *arg,
      struct err *e),
     change("add", id, cb));
STUB(raft_node_is_settled, int, (const struct raft_node *n, struct err *e), raft_status);
STUB(raft_node_members, size_t, (const struct raft_node *n, const struct raft_member **ret),
     (*ret = members, n_members));
STUB(raft_node_is_leader, bool, (const struct raft_node *n), elected);
STUB(replica_raft, struct raft_node *, (struct replica * r), NULL);
STUB(replica_store, struct store *, (struct replica * r), objects);
STUB(replica_is_leading, bool, (const struct replica *r), leading);

static int setup(void **state)
{
	world = fake_world();
	objects = store_new();
	for (n_members = 0; n_members < ARRAY_LEN(members); n_members++) {
		struct raft_member *m = &members[n_members];

		*m = (struct raft_member){.id = n_members + 1, .role = RAFT_NODE_VOTER};
		(void)snprintf(m->node, sizeof m->node, "m%" PRIu64, m->id);
		store_add(&node_with(m->node, m->id)->o);
	}
	elected = leading = true;
	raft_status = 0;
	membership = membership_new(&world, NULL);
	membership_wake(membership);
	return 0;
}

static int teardown(void **state)
{
	membership_free(membership);
	assert_no_timers();
	store_free(objects);
	return 0;
}

static void change_end(int status)
{
	change_done(membership, status, NULL);
	time_pass(status < 0 ? RETRY_MS : 1);
}

static bool only_m3(void *arg, const char *node)
{
	return strcmp(node, "m3") == 0;
}

static void failed_promotions_alternate_among_reachable_managers(void **state)
{
	members[1].role = members[2].role = RAFT_NODE_SPARE;
	time_pass(1);
	change_end(-EINPROGRESS);
	assert_string_equal(logged, "");
	change_end(-ETIMEDOUT);
	assert_contains(logged, "cannot change");
	assert_events("promote 2; promote 3; promote 2");
	membership_reach(membership, only_m3, NULL);
	change_end(-ETIMEDOUT);
	change_end(-ETIMEDOUT);
	assert_events("promote 3; promote 3");
}

static void a_refused_change_is_retried(void **state)
{
	n_members--;
	raft_status = -EBUSY;
	time_pass(1);
	raft_status = 0;
	time_pass(RETRY_MS);
	assert_events("add 3");
}

static int guard(void *arg, struct err *e)
{
	return *(bool *)arg ? err_set(e, -EBUSY, "a lease is unconfirmed") : 0;
}

static void an_addition_waits_until_the_guard_allows_it(void **state)
{
	bool refuses = true;

	n_members--;
	membership_guard(membership, guard, &refuses);
	time_pass(3 * RETRY_MS);
	assert_events("");
	assert_contains(logged, "cannot add manager m3 to Raft yet: a lease is unconfirmed");
	refuses = false;
	time_pass(RETRY_MS);
	assert_events("add 3");
}

static void unvoted(void *arg, int status, const struct err *e)
{
	(void)event("done %s", strerrorname_np(-status));
}

static int unvote(void)
{
	return membership_unvote(membership, "m2", unvoted, NULL, NULL);
}

static void a_demoted_manager_is_not_promoted_until_the_request_ends(void **state)
{
	assert_int_equal(unvote(), 0);
	assert_int_equal(unvote(), -EBUSY);
	time_pass(1);
	assert_events("demote 2");
	members[1].role = RAFT_NODE_SPARE;
	change_end(0);
	membership_wake(membership);
	time_pass(RETRY_MS);
	assert_events("done 0");
	membership_unvote_end(membership);
	time_pass(1);
	assert_events("promote 2");
}

static void a_demotion_waits_until_a_new_leader_has_caught_up(void **state)
{
	leading = false;
	assert_int_equal(unvote(), 0);
	time_pass(RETRY_MS);
	assert_events("");
	leading = true;
	time_pass(RETRY_MS);
	assert_events("demote 2");
	members[1].role = RAFT_NODE_SPARE;
	change_end(0);
	assert_events("done 0");
}

static void a_demotion_fails_after_a_timeout_an_election_or_a_shutdown(void **state)
{
	raft_status = -EBUSY;
	assert_int_equal(unvote(), 0);
	time_pass(9900);
	assert_events("");
	time_pass(200);
	assert_events("done EBUSY");
	membership_unvote_end(membership);

	assert_int_equal(unvote(), 0);
	elected = leading = false;
	time_pass(1);
	assert_events("done EHOSTUNREACH");
	membership_unvote_end(membership);

	assert_int_equal(unvote(), 0);
	membership_stop(membership);
	assert_events("done EAGAIN");
	membership_unvote_end(membership);
	assert_int_equal(unvote(), -EBUSY);
	assert_no_timers();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST_WITH_RIG(failed_promotions_alternate_among_reachable_managers),
		TEST_WITH_RIG(a_refused_change_is_retried),
		TEST_WITH_RIG(an_addition_waits_until_the_guard_allows_it),
		TEST_WITH_RIG(a_demoted_manager_is_not_promoted_until_the_request_ends),
		TEST_WITH_RIG(a_demotion_waits_until_a_new_leader_has_caught_up),
		TEST_WITH_RIG(a_demotion_fails_after_a_timeout_an_election_or_a_shutdown),
	};

	return RUN_TESTS(tests);
}
