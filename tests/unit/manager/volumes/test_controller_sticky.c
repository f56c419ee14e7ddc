/*
 * Tests of tasks with local volumes: the grace period on a down node, and sticky placement.
 *
 * All controllers run, and the leader changes after every batch.
 */
#include "model/swarm/object_migrate.h"
#include "model/value/labels.h"
#include "unit/manager/controller/controllers.h"

#include "base/limits/swarm/service.h"
#include "manager/problems/service_problems.h"

#define MINUTE (60 * NS_PER_SEC)

static struct service *database(struct controllers *c, uint64_t replicas, const char *sticky)
{
	struct service *s = service_make(c, "db", replicas);
	struct mount *m;

	if (!s->spec.task.container)
		s->spec.task.container = xcalloc(1, sizeof *s->spec.task.container);
	m = LIST_ADD(&s->spec.task.container->mounts);
	*m = (struct mount){
		.type = xstrdup("volume"), .source = xstrdup("data"), .target = xstrdup("/data")};
	if (sticky)
		strmap_set(&s->spec.labels, STICKY_LABEL, sticky);
	return s;
}

/* Returns a cluster whose only task runs on n1, while n2 is empty. */
static struct controllers *cluster(const char *sticky)
{
	struct controllers *c = controllers_new(1);

	c->many_leaders = true;
	node_add(c, "n1", 4 * CPU, 8 * GIB);
	service_add(c, database(c, 1, sticky));
	(void)controllers_quiet(c);
	node_add(c, "n2", 4 * CPU, 8 * GIB);
	return c;
}

static void label_set(struct controllers *c, const char *key, const char *value)
{
	struct service *s = controllers_edit(c, KIND_SERVICE, "db");

	if (value)
		strmap_set(&s->spec.labels, key, value);
	else
		strmap_remove(&s->spec.labels, key);
	service_change(c, s);
	controllers_pass(c, MINUTE);
}

static void assert_runs_on(const struct controllers *c, uint64_t slot, const char *node)
{
	assert_int_equal(task_in(c, "db", slot)->status.state, TASK_RUNNING);
	assert_string_equal(task_in(c, "db", slot)->node, node);
}

static void assert_waits(const struct controllers *c, const char *why)
{
	const struct task *t = task_in(c, "db", 1);

	assert_int_equal(t->status.state, TASK_PENDING);
	assert_non_null(strstr(t->status.err, "waiting for node n1"));
	assert_non_null(strstr(t->status.err, why));
}

static void a_task_with_a_volume_stays_on_a_down_node_for_a_while(void **state)
{
	struct controllers *c = cluster(NULL);
	auto_free char *first = xstrdup(task_in(c, "db", 1)->o.id);

	node_state(c, "n1", NODE_DOWN);
	controllers_pass(c, (LIMIT_VOLUME_WAIT_MS - 1) * NS_PER_MS);
	node_state(c, "n1", NODE_READY);
	controllers_pass(c, MINUTE);
	assert_string_equal(task_in(c, "db", 1)->o.id, first);
	node_state(c, "n1", NODE_DOWN);
	controllers_pass(c, LIMIT_VOLUME_WAIT_MS * NS_PER_MS);
	assert_waits(c, "it is down");
	controllers_free(c);
}

static void other_tasks_move_at_once(void **state)
{
	struct controllers *c = controllers_new(1);
	struct service *nfs = database(c, 1, NULL);
	struct mount *m = nfs->spec.task.container->mounts.v;

	m->volume = xcalloc(1, sizeof *m->volume);
	m->volume->driver = xcalloc(1, sizeof *m->volume->driver);
	strmap_set(&m->volume->driver->options, "type", "nfs4");
	node_add(c, "n1", 4 * CPU, 8 * GIB);
	service_add(c, nfs);
	service_simple(c, "web", 1);
	(void)controllers_quiet(c);
	node_add(c, "n2", 4 * CPU, 8 * GIB);
	node_state(c, "n1", NODE_DOWN);
	(void)controllers_quiet(c);
	assert_runs_on(c, 1, "n2");
	assert_string_equal(task_in(c, "web", 1)->node, "n2");
	controllers_free(c);
}

static void assert_advises(const struct controllers *c, const char *text)
{
	struct problem_list list = {0};

	service_problems(c->store, store_service(c->store, "db"), c->now, &list);
	assert_int_equal(list.problems.n, 1);
	assert_non_null(strstr(list.problems.v[0].advice, text));
	table_done(&problem_list_table, &list);
}

static void a_sticky_task_waits_for_its_node(void **state)
{
	struct controllers *c = cluster("true");

	node_state(c, "n1", NODE_DOWN);
	controllers_pass(c, 60 * MINUTE);
	assert_waits(c, "it is down");
	node_state(c, "n1", NODE_READY);
	controllers_pass(c, MINUTE);
	assert_runs_on(c, 1, "n1");
	node_availability(c, "n1", AVAILABILITY_DRAIN);
	controllers_pass(c, MINUTE);
	assert_waits(c, "it is drained");
	assert_advises(c, "Bring the slot's node back");
	controllers_delete(c, KIND_NODE, "n1");
	controllers_pass(c, MINUTE);
	assert_waits(c, "it was removed");
	assert_advises(c, "Give the slot another node");
	controllers_free(c);
}

static void a_reset_releases_a_slot_once(void **state)
{
	struct controllers *c = cluster("true");

	label_set(c, STICKY_RESET_LABEL, "1"); /* A running task keeps its node. */
	node_state(c, "n1", NODE_DOWN);
	controllers_pass(c, MINUTE);
	label_set(c, STICKY_RESET_LABEL, NULL);
	label_set(c, STICKY_RESET_LABEL, "1");
	assert_waits(c, STICKY_RESET_LABEL);
	label_set(c, STICKY_RESET_LABEL, "2");
	assert_runs_on(c, 1, "n2");
	node_state(c, "n1", NODE_READY);
	node_state(c, "n2", NODE_DOWN);
	controllers_pass(c, MINUTE);
	assert_int_equal(task_in(c, "db", 1)->status.state, TASK_PENDING);
	controllers_free(c);
}

static void slots_keep_their_nodes_through_updates_and_scaling(void **state)
{
	struct controllers *c = cluster("true");
	struct service *s = controllers_edit(c, KIND_SERVICE, "db");

	str_set(&s->spec.task.container->mounts.v[0].source, "data-{{.Task.Slot}}");
	service_change(c, s);
	service_scale(c, "db", 2);
	controllers_pass(c, MINUTE);
	assert_runs_on(c, 2, "n2");
	node_add(c, "n0", 4 * CPU, 8 * GIB);
	service_simple(c, "web", 9);
	for (int i = 0; i < 10; i++) {
		service_force(c, "db");
		controllers_pass(c, MINUTE);
	}
	service_scale(c, "db", 0);
	controllers_pass(c, MINUTE);
	assert_int_equal(tasks_count(c, "db", is_any), 0);
	service_scale(c, "db", 2);
	controllers_pass(c, MINUTE);
	assert_runs_on(c, 1, "n1");
	assert_runs_on(c, 2, "n2");
	controllers_free(c);
}

static void a_preference_yields_and_follows_the_data(void **state)
{
	struct controllers *c = cluster("prefer");

	node_state(c, "n1", NODE_DOWN);
	controllers_pass(c, MINUTE);
	assert_runs_on(c, 1, "n2");
	node_state(c, "n1", NODE_READY);
	for (int i = 0; i < 5; i++) {
		service_force(c, "db");
		controllers_pass(c, MINUTE);
		assert_runs_on(c, 1, "n2");
	}
	controllers_free(c);
}

/* The task is pending, so only its history tells where the volume is. */
static void the_label_of_a_cache_can_be_removed_and_added(void **state)
{
	struct controllers *c = cluster("false");

	node_availability(c, "n2", AVAILABILITY_PAUSE);
	node_state(c, "n1", NODE_DOWN);
	controllers_pass(c, MINUTE);
	label_set(c, STICKY_LABEL, NULL);
	node_availability(c, "n2", AVAILABILITY_ACTIVE);
	controllers_pass(c, MINUTE);
	assert_waits(c, "it is down");
	label_set(c, STICKY_LABEL, "false");
	assert_runs_on(c, 1, "n2");
	assert_null(store_service(c->store, "db")->sticky);
	controllers_free(c);
}

static void a_rebalance_moves_no_sticky_task(void **state)
{
	struct controllers *c = cluster("true");

	node_availability(c, "n2", AVAILABILITY_PAUSE);
	service_scale(c, "db", 4);
	controllers_pass(c, MINUTE);
	node_availability(c, "n2", AVAILABILITY_ACTIVE);
	service_rebalance(c, "db");
	controllers_pass(c, 10 * MINUTE);
	assert_int_equal(tasks_count(c, "db", is_any), 4);
	controllers_free(c);
}

static void the_labels_are_validated(void **state)
{
	uint64_t most = LIMIT_STICKY_SLOTS, more = most + 1;
	struct strmap labels = {0};
	struct err e = ERR_INIT;

	strmap_set(&labels, STICKY_LABEL, "true");
	assert_ok(labels_check(&labels, LABEL_SCOPE_SERVICE, LABEL_MODE_REPLICATED, &e), &e);
	assert_ok(sticky_replicas_check(sticky_mode_of(&labels), most, &e), &e);
	assert_int_equal(sticky_replicas_check(sticky_mode_of(&labels), more, &e), -EINVAL);
	strmap_set(&labels, STICKY_LABEL, "yes");
	assert_int_equal(labels_check(&labels, LABEL_SCOPE_SERVICE, LABEL_MODE_REPLICATED, &e),
			 -EINVAL);
	assert_non_null(strstr(e.msg, "use true, prefer or false"));
	strmap_done(&labels);
}

static void the_last_slot_keeps_its_node(void **state)
{
	struct controllers *c = cluster("true");

	c->many_leaders = false;
	service_scale(c, "db", LIMIT_STICKY_SLOTS);
	(void)controllers_quiet(c);
	assert_string_equal(sticky_node(store_service(c->store, "db")->sticky, LIMIT_STICKY_SLOTS),
			    task_in(c, "db", LIMIT_STICKY_SLOTS)->node);
	controllers_free(c);
}

static void an_earlier_reset_value_releases_nothing(void **state)
{
	struct controllers *c = cluster("true");

	label_set(c, STICKY_RESET_LABEL, "1");
	label_set(c, STICKY_RESET_LABEL, "2");
	label_set(c, STICKY_RESET_LABEL, "3");
	node_availability(c, "n1", AVAILABILITY_DRAIN);
	service_roll_back(c, "db");
	controllers_pass(c, MINUTE);
	assert_waits(c, "it is drained");
	label_set(c, STICKY_RESET_LABEL, "1");
	label_set(c, STICKY_RESET_LABEL, "3");
	assert_waits(c, "shoal service bind db.1 NODE");
	controllers_free(c);
}

/* Release 0.2.0 stored no earlier values. */
static void the_previous_reset_value_is_known_after_an_upgrade(void **state)
{
	for (int rolls_back = 0; rolls_back < 2; rolls_back++) {
		struct controllers *c = cluster("true");
		struct service *s;

		label_set(c, STICKY_RESET_LABEL, "1");
		label_set(c, STICKY_RESET_LABEL, "2");
		s = controllers_edit(c, KIND_SERVICE, "db");
		s->sticky->used.n = 0;
		controllers_update(c, object_migrate(&s->o));
		node_availability(c, "n1", AVAILABILITY_DRAIN);
		if (rolls_back)
			service_roll_back(c, "db");
		else
			label_set(c, STICKY_RESET_LABEL, "1");
		controllers_pass(c, MINUTE);
		assert_waits(c, "it is drained");
		controllers_free(c);
	}
}

static void only_the_latest_reset_values_are_remembered(void **state)
{
	struct sticky_status status = {0};
	struct strmap labels = {0};

	strmap_set(&labels, STICKY_RESET_LABEL, "0");
	for (unsigned i = 0; i <= LIMIT_STICKY_RESETS + 1; i++) {
		auto_free char *value = xasprintf("%u", i);

		sticky_reset_apply(&status, value);
		assert_int_equal(sticky_is_outdated(&status, &labels), i > LIMIT_STICKY_RESETS);
	}
	table_done(&sticky_status_table, &status);
	strmap_done(&labels);
}

static enum task_state forced_fail(struct controllers *c, const struct task *t)
{
	if (t->desired == TASK_READY)
		return TASK_READY;
	return store_template(c->store, "db", t->template_version)->spec.force_update
		       ? TASK_FAILED
		       : TASK_RUNNING;
}

/* Starts an update that changes the label, whose task fails, and which is rolled back. */
static void label_update_fails(struct controllers *c, const char *value)
{
	struct service *s = controllers_edit(c, KIND_SERVICE, "db");

	c->fate = forced_fail;
	strmap_set(&s->spec.labels, STICKY_LABEL, value);
	s->spec.task.force_update++;
	s->spec.update = update_make(1, "rollback", "start-first");
	service_change(c, s);
	controllers_pass(c, MINUTE);
	assert_int_equal(store_service(c->store, "db")->update_status->state,
			 UPDATE_ROLLBACK_COMPLETED);
}

static void a_rollback_keeps_the_label(void **state)
{
	for (int i = 0; i < 4; i++) {
		struct controllers *c = cluster(i % 2 ? "prefer" : NULL);

		if (i < 2) {
			label_update_fails(c, "true");
		} else {
			label_set(c, STICKY_LABEL, "true");
			service_roll_back(c, "db");
		}
		node_availability(c, "n1", AVAILABILITY_DRAIN);
		controllers_pass(c, 10 * MINUTE);
		assert_waits(c, "it is drained");
		controllers_free(c);
	}
}

static void a_failed_update_that_removes_the_label_stays_on_the_node(void **state)
{
	struct controllers *c = cluster("true");
	const struct task *t;
	struct store_walk w;

	label_update_fails(c, "false");
	store_walk_node_tasks(&w, c->store, "n2");
	t = store_walk_next(&w);
	assert_null(t);
	assert_string_equal(sticky_node(store_service(c->store, "db")->sticky, 1), "n1");
	controllers_free(c);
}

static void scaling_down_removes_the_highest_slots(void **state)
{
	struct controllers *c = cluster("true");

	service_scale(c, "db", 2);
	controllers_pass(c, MINUTE);
	node_availability(c, "n1", AVAILABILITY_DRAIN);
	controllers_pass(c, MINUTE);
	service_scale(c, "db", 1);
	controllers_pass(c, MINUTE);
	assert_null(task_in(c, "db", 2));
	assert_waits(c, "it is drained");
	controllers_free(c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_task_with_a_volume_stays_on_a_down_node_for_a_while),
		cmocka_unit_test(other_tasks_move_at_once),
		cmocka_unit_test(a_sticky_task_waits_for_its_node),
		cmocka_unit_test(a_reset_releases_a_slot_once),
		cmocka_unit_test(slots_keep_their_nodes_through_updates_and_scaling),
		cmocka_unit_test(a_preference_yields_and_follows_the_data),
		cmocka_unit_test(the_label_of_a_cache_can_be_removed_and_added),
		cmocka_unit_test(a_rebalance_moves_no_sticky_task),
		cmocka_unit_test(the_labels_are_validated),
		cmocka_unit_test(the_last_slot_keeps_its_node),
		cmocka_unit_test(an_earlier_reset_value_releases_nothing),
		cmocka_unit_test(the_previous_reset_value_is_known_after_an_upgrade),
		cmocka_unit_test(only_the_latest_reset_values_are_remembered),
		cmocka_unit_test(a_rollback_keeps_the_label),
		cmocka_unit_test(a_failed_update_that_removes_the_label_stays_on_the_node),
		cmocka_unit_test(scaling_down_removes_the_highest_slots),
	};

	return RUN_TESTS(tests);
}
