/*
 * Tests of restores from kept volumes, and of the warnings of restores and failovers.
 */
#include "unit/manager/volumes/volumes_rig.h"

#include "manager/member/leader_level.h"

#define KEPT "data.diverged-20270102T062026Z"
#define SECOND_WRITER "Make sure that node n1 is off"

static char preview_text[4 * ERR_MSG_MAX];

static struct control_request kept_request(const char *volume, const char *node)
{
	return (struct control_request){.op = CONTROL_SLOT_RESTORE,
					.id = TEXT("db"),
					.slot = 1,
					.restore.kept = TEXT(volume),
					.target = TEXT(node)};
}

static struct control_request snapshot_request(const char *node, int64_t age_ns)
{
	struct control_request r = kept_request(NULL, node);

	r.restore.snapshot = TEXT(SNAPSHOT_ID);
	r.restore.taken = c->now - age_ns;
	return r;
}

static struct control_request failover_request(void)
{
	return (struct control_request){
		.op = CONTROL_SLOT_FAILOVER, .id = TEXT("db"), .slot = 1, .force = true};
}

/* Returns all warnings of the request's dry run. */
static const char *preview(struct control_request r)
{
	struct control_answer answer = {0};
	auto_buf text = BUF_INIT(sizeof preview_text - 1);

	assert_ok(control_recovery_dry_run(c->store, &r, c->now, &answer, &last), &last);
	assert_null(slot_operation_of(data()));
	STRS_EACH (warning, &answer.warnings)
		(void)buf_addf(&text, "%s\n", warning);
	(void)snprintf(preview_text, sizeof preview_text, "%s", buf_text(&text));
	table_done(&control_answer_table, &answer);
	return preview_text;
}

static void volume_report(const char *node, const char *name)
{
	struct node *n = controllers_edit(c, KIND_NODE, node);

	n->description.volumes->unknown = false;
	sticky_digest_add(&n->description.volumes->names, name);
	controllers_update(c, n);
}

/* Returns whether the node's ORDER_INSTALL waits for a lease. */
static bool installation_awaits_lease(const char *node)
{
	struct volume_orders orders = {0};
	bool ret = false;

	assert_true(has_order(node, ORDER_INSTALL));
	volume_orders_derive(c->store, node, &orders);
	LIST_EACH (o, &orders.orders)
		ret |= o->action == ORDER_INSTALL && o->lease;
	table_done(&volume_orders_table, &orders);
	return ret;
}

/* ---- Kept volumes ---- */

static void a_slot_starts_on_the_node_that_has_the_kept_volume(void **state)
{
	swarm_start(LABELS(BACKUP_LABEL, "@yearly"));
	node_state(c, "n1", NODE_DOWN);
	assert_refused(ask(kept_request(KEPT, NULL)), "no node has reported");
	volume_report("n3", KEPT);
	stalled = ORDER_COPY_KEPT;
	assert_ok(ask(kept_request(KEPT, NULL)), &last);
	work();
	assert_true(has_order("n3", ORDER_COPY_KEPT));
	assert_false(has_order("n3", ORDER_FETCH));
	stalled = 0;
	volume_report("n3", "data");
	work();
	assert_string_equal(db_node(), "n3");
	assert_int_equal(data()->cleanups.v[0].kind, CLEANUP_DIVERGED);
	assert_int_equal(data()->backup->succeeded, 0); /* a kept volume is no backup */
}

static void a_name_on_two_nodes_needs_a_choice(void **state)
{
	swarm_start(NULL);
	volume_report("n2", KEPT);
	volume_report("n3", KEPT);
	assert_refused(ask(kept_request(KEPT, NULL)), "several nodes have reported");
	assert_ok(ask(kept_request(KEPT, "n2")), &last);
	assert_string_equal(data()->operation->to, "n2");
}

static void only_a_kept_copy_of_the_slots_own_volumes_is_accepted(void **state)
{
	swarm_start(NULL);
	for (const char *const *name = LABELS(
		     "", "data", "data.stale", "data.stale-2027", "data.other-20270102T062026Z",
		     "other.stale-20270102T062026Z", ".stale-20270102T062026Z",
		     "../data.stale-20270102T062026Z", "data.stale-20270102T062026Z/x");
	     *name; name++)
		assert_refused(ask(kept_request(*name, "n2")), "is not a kept copy");
}

static void a_failed_or_cancelled_copy_leaves_the_task_running(void **state)
{
	auto_free char *task = NULL;

	swarm_start(NULL);
	task = xstrdup(task_in(c, db()->o.id, 1)->o.id);
	failing = ORDER_COPY_KEPT;
	assert_ok(ask(kept_request(KEPT, "n1")), &last);
	assert_failed("the disk is full", "n1");
	failing = 0;
	stalled = ORDER_COPY_KEPT;
	assert_ok(ask(kept_request(KEPT, "n2")), &last);
	work();
	assert_ok(request(CONTROL_SLOT_CANCEL, NULL), &last);
	assert_failed("cancelled", "n1");
	assert_string_equal(task_in(c, db()->o.id, 1)->o.id, task);
}

static void a_slot_that_loses_its_new_node_is_told_of_kept_volumes(void **state)
{
	swarm_start(NULL);
	assert_string_equal(slot_recovery_advice(c->store, db(), 1), "");
	operation_start(CONTROL_SLOT_MOVE, "n2", 0);
	node_state(c, "n2", NODE_DOWN);
	assert_says(slot_recovery_advice(c->store, db(), 1), "--kept");
	assert_refused(ask(failover_request()), "--kept");
}

static void the_advice_announces_an_automatic_failover_only_if_it_can_happen(void **state)
{
	swarm_start(AUTOMATIC);
	assert_says(slot_recovery_advice(c->store, db(), 1), "starts it on its standby copy");
	node_state(c, "n1", NODE_DOWN);
	assert_says(slot_recovery_advice(c->store, db(), 1), "by itself");
	node_state(c, "n2", NODE_DOWN);
	assert_says(slot_recovery_advice(c->store, db(), 1), "starts it on its standby copy");
	(void)swarm_end(state);

	swarm_start(MANUAL);
	node_state(c, "n1", NODE_DOWN);
	assert_says(slot_recovery_advice(c->store, db(), 1), "starts it on its standby copy");
}

/* ---- Warnings ---- */

static void every_recovery_says_what_it_loses(void **state)
{
	swarm_start(MANUAL);
	repository_add(c);
	assert_says(preview(snapshot_request(NULL, HOUR)),
		    "It loses all later writes, which remain only on node n1.");
	assert_null(strstr(preview_text, SECOND_WRITER));
	assert_says(preview(failover_request()), "will start on node n2 with the copy from");
	assert_null(strstr(preview_text, SECOND_WRITER));
	assert_says(preview(kept_request(KEPT, "n3")), "on node n3 with a copy of volume " KEPT);
	assert_ok(ask(kept_request(KEPT, "n3")), &last);
	assert_says(warned, "It loses all writes that this volume lacks");
}

static void a_node_that_is_down_may_have_a_second_writer(void **state)
{
	swarm_start(MANUAL);
	repository_add(c);
	node_state(c, "n1", NODE_DOWN);
	assert_says(preview(snapshot_request(NULL, HOUR)), SECOND_WRITER);
	assert_says(preview(snapshot_request("n2", HOUR)), SECOND_WRITER);
	assert_says(preview(kept_request(KEPT, "n3")), SECOND_WRITER);
	assert_says(preview(failover_request()), SECOND_WRITER);
}

static void a_restore_names_a_newer_standby_copy(void **state)
{
	swarm_start(MANUAL);
	repository_add(c);
	node_state(c, "n1", NODE_DOWN);
	time_pass(MINUTE);
	assert_says(preview(snapshot_request(NULL, HOUR)),
		    "is newer, so `shoal service failover db.1` loses less");
	assert_null(strstr(preview(snapshot_request(NULL, SECOND)), "failover"));
	assert_says(preview(kept_request(KEPT, "n3")), "may be newer");
}

static void a_failover_names_the_standbys_obstacle(void **state)
{
	swarm_start(MANUAL);
	assert_null(strstr(preview(failover_request()), "may not be able"));
	failing = ORDER_PREPARE;
	work();
	assert_says(preview(failover_request()),
		    "may not be able to start on node n2: the disk is full");
}

static void a_failover_says_whether_the_copy_follows_a_clean_stop(void **state)
{
	swarm_start(MANUAL);
	assert_null(strstr(preview(failover_request()), "clean stop"));
	node_availability(c, "n1", AVAILABILITY_DRAIN);
	controllers_pass(c, MINUTE);
	assert_says(preview(failover_request()), "older than the clean stop");
	assert_says(preview_text, "loses all later writes");
	work();
	assert_says(preview(failover_request()), "follows its clean stop, so nothing is lost");
	assert_null(strstr(preview_text, "loses"));
}

/* ---- The lease ---- */

static void a_restore_on_the_standby_waits_for_the_lease(void **state)
{
	swarm_start(AUTOMATIC);
	repository_add(c);
	node_state(c, "n1", NODE_DOWN);
	assert_null(strstr(preview(failover_request()), SECOND_WRITER));
	assert_null(strstr(preview(snapshot_request("n2", HOUR)), SECOND_WRITER));
	assert_says(preview(snapshot_request("n3", HOUR)), "A restore on node n2 avoids that");
	operation_start(CONTROL_SLOT_RESTORE, NULL, ORDER_INSTALL);
	assert_true(installation_awaits_lease("n2"));
	assert_false(has_order("n2", ORDER_GRANT_LEASE));

	/* The old node cannot free itself from the lease now. */
	node_state(c, "n1", NODE_READY);
	failing = ORDER_HOLD_LEASE;
	work();
	assert_true(installation_awaits_lease("n2"));
	failing = ORDER_INSTALL;
	stalled = 0;
	assert_failed("the disk is full", "n1");
	assert_true(has_order("n2", ORDER_GRANT_LEASE));
}

static void a_restore_that_has_stopped_the_task_ignores_the_lease(void **state)
{
	swarm_start(AUTOMATIC);
	repository_add(c);
	operation_start(CONTROL_SLOT_RESTORE, "n2", ORDER_INSTALL);
	assert_false(installation_awaits_lease("n2"));
}

int main(void)
{
#define SWARM_TEST(name) cmocka_unit_test_teardown(name, swarm_end)
	const struct CMUnitTest tests[] = {
		SWARM_TEST(a_slot_starts_on_the_node_that_has_the_kept_volume),
		SWARM_TEST(a_name_on_two_nodes_needs_a_choice),
		SWARM_TEST(only_a_kept_copy_of_the_slots_own_volumes_is_accepted),
		SWARM_TEST(a_failed_or_cancelled_copy_leaves_the_task_running),
		SWARM_TEST(a_slot_that_loses_its_new_node_is_told_of_kept_volumes),
		SWARM_TEST(the_advice_announces_an_automatic_failover_only_if_it_can_happen),
		SWARM_TEST(every_recovery_says_what_it_loses),
		SWARM_TEST(a_node_that_is_down_may_have_a_second_writer),
		SWARM_TEST(a_restore_names_a_newer_standby_copy),
		SWARM_TEST(a_failover_names_the_standbys_obstacle),
		SWARM_TEST(a_failover_says_whether_the_copy_follows_a_clean_stop),
		SWARM_TEST(a_restore_on_the_standby_waits_for_the_lease),
		SWARM_TEST(a_restore_that_has_stopped_the_task_ignores_the_lease),
	};

	return RUN_TESTS(tests);
}
