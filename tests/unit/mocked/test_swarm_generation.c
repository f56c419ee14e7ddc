/*
 * Tests of when a node follows a recovery, and of managers that run from a copied directory.
 */
#include "unit/mocked/swarm.h"

#include "manager/revive.h"

static struct ancestor base = {.version = 10};
static const struct generation recovered = {
	.number = 1, .id = TEXT("a"), .node = TEXT("m3"), .ancestors = {&base, 1}};
static struct call_card led = {.manages = true, .leader = TEXT("m2")};
static struct call_card leaderless = {.manages = true}, held = {.held = true};

static int meet(const struct generation *g)
{
	return swarm_generation_check(&swarm, g, &managers[2], 1, &last_error);
}

/* ---- Workers ---- */

static void recovery_calls(void)
{
	assert_int_equal(meet(&recovered), -ESTALE);
	assert_events("survey 3");
}

static void a_worker_follows_only_if_its_managers_have_no_quorum(void **state)
{
	recovery_calls();
	survey_end(&leaderless, &leaderless, NULL);
	assert_null(swarm_rival_trouble(&swarm));
	recovery_calls();
	survey_end(NULL, &led, NULL);
	assert_contains(swarm_rival_trouble(&swarm), "stays in the swarm led by m2");
	recovery_calls();
	survey_end(&leaderless, &held,
		   &(struct call_card){.manages = true, .generation = recovered});
	assert_events("save; restart");
	assert_null(swarm_rival_trouble(&swarm));
	assert_int_equal(swarm.state.managers.n, 1);
	assert_int_equal(meet(&recovered), 0);
	assert_int_equal(meet(&(struct generation){0}), -ESTALE);
	assert_contains(last_error.msg, "obsolete generation 0");
	assert_events("");
}

static void a_worker_does_not_follow_if_it_changed_during_the_survey(void **state)
{
	for (int change = 0; change < 5; change++) {
		recovery_calls();
		connected = change == 0;
		swarm.state.role = change == 1 ? ROLE_MANAGER : ROLE_WORKER;
		swarm.state.removed = change == 2;
		swarm.state.generation.number = change == 3 ? 2 : 0;
		swarm.phase = change == 4 ? SWARM_LEAVING : SWARM_ACTIVE;
		survey_end(NULL, NULL, NULL);
		assert_events("");
		connected = swarm.state.removed = false;
		swarm.state.role = ROLE_WORKER;
		swarm.state.generation.number = 0;
	}
}

static void a_connected_worker_follows_only_a_take_over(void **state)
{
	struct generation take_over = recovered;

	take_over.takeover = 5;
	connected = true;
	assert_int_equal(meet(&recovered), -ESTALE);
	swarm.state.removed = true;
	assert_int_equal(meet(&take_over), -EACCES);
	swarm.state.removed = false;
	swarm.phase = SWARM_RESTARTING;
	assert_int_equal(meet(&take_over), -ESTALE);
	assert_events("");
	swarm.phase = SWARM_ACTIVE;
	assert_int_equal(meet(&take_over), -ESTALE);
	assert_events("save; restart");
}

static void a_rival_is_reported_until_it_stops_calling(void **state)
{
	uint64_t number = 0, takeover = 0;

	table_copy(&generation_table, &swarm.state.generation, &recovered);
	assert_int_equal(meet(&(struct generation){.number = 1, .id = TEXT("b")}), SWARM_RIVAL);
	assert_contains(logged, "recovered twice");
	time_pass(150000);
	assert_contains(swarm_rival_trouble(&swarm), "recovered twice");
	time_pass(1);
	assert_null(swarm_rival_trouble(&swarm));
	swarm_rival_highest(&swarm, &number, &takeover);
	assert_int_equal(number, 1);
}

static void a_removal_counts_only_if_no_leader_contradicts_it(void **state)
{
	const struct survey_response v[] = {{.node = TEXT("m3"), .removed = true},
					    {.node = TEXT("m2"), .card = &led}};

	swarm_consult(&swarm, NULL);
	swarm_consult(&swarm, NULL);
	survey.done(survey.arg, v, 2);
	assert_events("survey 3");
	swarm_consult(&swarm, NULL);
	survey.done(survey.arg, v, 1);
	assert_events("survey 3; save; drop work");
}

/* ---- Managers ---- */

static bool newer_writes;
static int key_status, read_status;

STUB(swarm_seal_key, int, (struct swarm * s, struct seal_key **ret, struct err *e),
     key_status < 0 ? err_set(e, key_status, "no key") : 0);
STUB(revive_read, int,
     (const char *dir, struct seal_key *key, struct store **ret, struct raft_disk_found *found,
      struct ancestor *own, struct err *e),
     read_status < 0 ? read_status : (*ret = store_new(), event("read")));
STUB(revive_has_newer_writes, bool, (const struct ancestor *own, const struct ancestor *other),
     newer_writes);
STUB(swarm_stop, void, (struct swarm * s, enum swarm_event on, void (*next)(void *), void *arg),
     (event("stop"), next(arg)));
STUB(swarm_busy_restart, void, (void *arg), event("start"));

static void yield_begin(void)
{
	newer_writes = false;
	key_status = read_status = 0;
	swarm.state.role = ROLE_MANAGER;
	assert_int_equal(meet(&recovered), -ESTALE);
	assert_int_equal(meet(&recovered), -ESTALE);
	assert_int_equal(swarm.refs, 2);
}

static void a_write_between_the_two_reads_keeps_the_manager(void **state)
{
	yield_begin();
	work_finish();
	newer_writes = true;
	work_finish();
	assert_int_equal(meet(&recovered), SWARM_RIVAL);
	assert_contains(last_error.msg, "it has client writes");
	assert_events("read; stop; read; start");
	assert_int_equal(swarm.state.role, ROLE_MANAGER);
}

static void a_manager_stays_if_it_cannot_read_a_log_that_may_be_intact(void **state)
{
	yield_begin();
	read_status = -EMFILE;
	work_finish();
	yield_begin();
	work_finish();
	read_status = -ENOMEM;
	work_finish();
	assert_events("read; stop; start");
	yield_begin();
	read_status = -EBADMSG;
	work_finish();
	work_finish();
	assert_events("stop; save; start");
}

static void a_manager_that_cannot_load_its_key_stays(void **state)
{
	yield_begin();
	key_status = -EIO;
	work_finish();
	assert_int_equal(meet(&recovered), -EIO);
	assert_events("read; stop; start");
	assert_int_equal(swarm.state.role, ROLE_MANAGER);
}

static void a_sole_manager_detects_that_the_swarm_has_grown_without_it(void **state)
{
	struct stream *s = stream_add("m2", "192.0.2.2:40000", STREAM_RAFT);
	struct call_card card = {.leader = TEXT("m2"), .managers = {managers, 2}};

	swarm_lead(1);
	card.version = store_version(objects);
	swarm_clone_peer_seen(&swarm, &s->peer, false);
	survey_end(NULL, &card, NULL);
	assert_events("survey 1");
	card.version++;
	swarm_clone_peer_seen(&swarm, &s->peer, false);
	survey_end(NULL, &card, NULL);
	assert_events("survey 1; save; outdated");
	assert_int_equal(swarm.state.managers.n, 2);
}

/* ---- Copies ---- */

static void copy_start(void)
{
	swarm.state.role = ROLE_MANAGER;
	swarm.state.host = 1;
	(void)swarm_clone_detect(&swarm);
	assert_int_equal(swarm_clone_hold(&swarm, &last_error), -ESTALE);
	time_pass(1000);
	assert_events("survey 3");
}

static void a_copied_manager_starts_only_if_the_quorum_needs_it(void **state)
{
	struct call_card removed = {.removed = true}, other = {.generation = recovered};
	struct call_card *const waits[][3] = {
		{&leaderless, &held, &held}, /* the original is running */
		{NULL, &held, NULL},
		{NULL, &held, &led},
		{NULL, &held, &removed},
		{NULL, &held, &other},
		{NULL, &leaderless, &leaderless},
	};

	copy_start();
	for (size_t i = 0; i < ARRAY_LEN(waits); i++) {
		survey_end(waits[i][0], waits[i][1], waits[i][2]);
		time_pass(1000);
		assert_events("survey 3");
	}
	survey_end(&held, &held, &leaderless);
	assert_events("save; restart");
	(void)swarm_clone_detect(&swarm);
	assert_int_equal(swarm_clone_hold(&swarm, &last_error), 0);
}

static void a_copied_manager_ignores_a_survey_once_it_leaves_or_is_demoted(void **state)
{
	copy_start();
	swarm.phase = SWARM_LEAVING;
	survey_end(NULL, &held, &held);
	swarm.phase = SWARM_ACTIVE;
	swarm.state.role = ROLE_WORKER;
	survey_end(NULL, &held, &held);
	time_pass(5000);
	assert_events("");
}

static void a_copied_sole_manager_is_accepted_by_the_session_of_an_earlier_node(void **state)
{
	struct node *late = node_with("late", 0);

	copy_start();
	swarm_lead(1);
	late->o.created = fake_wall_ns(NULL);
	store_add(&late->o);
	store_add(&node_with("early", 0)->o);
	swarm_clone_peer_seen(&swarm, &stream_add("m1", "", STREAM_SESSION)->peer, true);
	swarm_clone_peer_seen(&swarm, &stream_add("late", "", STREAM_SESSION)->peer, true);
	swarm_clone_peer_seen(&swarm, &stream_add("early", "", STREAM_CALL)->peer, true);
	swarm_clone_peer_seen(&swarm, &stream_add("early", "", STREAM_SESSION)->peer, false);
	assert_int_equal(swarm_clone_status(&swarm), CLONE_YES);
	swarm_clone_peer_seen(&swarm, &stream_last()->peer, true);
	assert_int_equal(swarm_clone_status(&swarm), CLONE_NO);
	assert_events("save");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST_WITH_RIG(a_worker_follows_only_if_its_managers_have_no_quorum),
		TEST_WITH_RIG(a_worker_does_not_follow_if_it_changed_during_the_survey),
		TEST_WITH_RIG(a_connected_worker_follows_only_a_take_over),
		TEST_WITH_RIG(a_rival_is_reported_until_it_stops_calling),
		TEST_WITH_RIG(a_removal_counts_only_if_no_leader_contradicts_it),
		TEST_WITH_RIG(a_write_between_the_two_reads_keeps_the_manager),
		TEST_WITH_RIG(a_manager_stays_if_it_cannot_read_a_log_that_may_be_intact),
		TEST_WITH_RIG(a_manager_that_cannot_load_its_key_stays),
		TEST_WITH_RIG(a_sole_manager_detects_that_the_swarm_has_grown_without_it),
		TEST_WITH_RIG(a_copied_manager_starts_only_if_the_quorum_needs_it),
		TEST_WITH_RIG(a_copied_manager_ignores_a_survey_once_it_leaves_or_is_demoted),
		TEST_WITH_RIG(a_copied_sole_manager_is_accepted_by_the_session_of_an_earlier_node),
	};

	return RUN_TESTS(tests);
}
