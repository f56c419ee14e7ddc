/*
 * Tests of how long removed nodes are remembered.
 *
 * They also check that none is forgotten while an old swarm's list of them is migrated to objects.
 */
#include "unit/manager/controllers.h"

#include "base/limits/swarm/raft.h"
#include "manager/controller/controller_impl.h"

#define DAY_NS (24 * 3600 * NS_PER_SEC)
#define SURE_NS (4 * 3600 * NS_PER_SEC) /* margin for the leader to trust its clock */

static const struct cluster *cluster_of(const struct controllers *c)
{
	return store_cluster(c->store);
}

static bool is_blocked(const struct controllers *c, const char *node)
{
	return MAP_GET(&cluster_of(c)->blocked, node) != NULL;
}

static bool is_object(const struct controllers *c, const char *node)
{
	return store_get(c->store, KIND_REMOVED_NODE, node) != NULL;
}

/* An ID is forgotten a day and a few hours after its last certificate expires, under any leader. */
static void ids_of_removed_nodes(void **state)
{
	struct controllers *c = controllers_new(1);
	struct cluster *cluster = object_new(KIND_CLUSTER, "swarm", c->now);
	struct changes batch;

	cluster->spec.name = xstrdup("default");
	MAP_PUT(&cluster->blocked, "long-ago")->expiry = c->now - 2 * DAY_NS;
	MAP_PUT(&cluster->blocked, "just-now")->expiry = c->now - DAY_NS / 2;
	MAP_PUT(&cluster->blocked, "to-come")->expiry = c->now + DAY_NS;
	MAP_PUT(&cluster->blocked, "overflown")->expiry = -5;
	MAP_PUT(&cluster->blocked, "never")->expiry = INT64_MAX;
	changes_init(&batch);
	changes_create(&batch, &cluster->o);
	controllers_apply(c, &batch);
	controllers_pass(c, SURE_NS);
	assert_false(is_blocked(c, "long-ago"));
	assert_int_equal(cluster_of(c)->blocked.n, 4);
	controllers_pass(c, DAY_NS / 2 + SURE_NS);
	assert_false(is_blocked(c, "just-now"));
	controllers_reset(c);
	controllers_pass(c, DAY_NS);
	assert_true(is_blocked(c, "to-come"));
	controllers_pass(c, DAY_NS);
	assert_false(is_blocked(c, "to-come"));
	assert_int_equal(cluster_of(c)->blocked.n, 2);
	assert_true(is_blocked(c, "overflown") && is_blocked(c, "never"));
	controllers_free(c);
}

/* A single manager's clock is far ahead for two hours, until someone corrects it. */
static void a_wrong_clock_forgets_nobody(void **state)
{
	struct controllers *c = controllers_new(1);
	struct removed_node *removed = object_new(KIND_REMOVED_NODE, "object", c->now);
	struct cluster *cluster = object_new(KIND_CLUSTER, "swarm", c->now);
	int64_t right = c->now;
	struct changes batch;

	cluster->spec.name = xstrdup("default");
	removed->expiry = c->now + 80 * DAY_NS;
	MAP_PUT(&cluster->blocked, "listed")->expiry = removed->expiry;
	changes_init(&batch);
	changes_create(&batch, &cluster->o);
	changes_create(&batch, &removed->o);
	controllers_apply(c, &batch);
	c->now = right + 200 * DAY_NS;
	controllers_pass(c, 2 * 3600 * NS_PER_SEC);
	assert_true(is_blocked(c, "listed") && is_object(c, "object"));
	c->now = right + 2 * 3600 * NS_PER_SEC;
	controllers_reset(c); /* as the timekeeper does when it moves the time back */
	controllers_pass(c, 80 * DAY_NS);
	assert_true(is_blocked(c, "listed") && is_object(c, "object"));
	controllers_pass(c, DAY_NS + SURE_NS);
	assert_false(is_blocked(c, "listed") || is_object(c, "object"));
	controllers_free(c);
}

static void a_clock_that_stays_ahead_forgets_no_record(void **state)
{
	struct controllers *c = controllers_new(1);
	struct removed_node *removed = object_new(KIND_REMOVED_NODE, "object", c->now);
	struct changes batch;

	removed->expiry = c->now + 80 * DAY_NS;
	changes_init(&batch);
	changes_create(&batch, &removed->o);
	controllers_apply(c, &batch);
	controllers_clock_step(c, 200 * DAY_NS);
	controllers_pass(c, 80 * DAY_NS);
	assert_true(is_object(c, "object"));
	controllers_pass(c, DAY_NS + SURE_NS);
	assert_false(is_object(c, "object"));
	controllers_free(c);
}

/* The length of a list that has grown too large for one log entry. */
#define MANY 40000

static void name(char ret[ID_CLUSTER_LEN + 1], int i)
{
	(void)snprintf(ret, ID_CLUSTER_LEN + 1, "removed-%017d", i);
}

static struct cluster *cluster_with(const struct controllers *c, int n)
{
	struct cluster *cluster = object_new(KIND_CLUSTER, "swarm", c->now);
	char id[ID_CLUSTER_LEN + 1];

	cluster->spec.name = xstrdup("default");
	cluster->feature_level = 1;
	cluster->blocked.v = xcalloc((size_t)n, sizeof *cluster->blocked.v);
	for (int i = 0; i < n; i++) {
		name(id, i);
		cluster->blocked.v[i].key = xstrdup(id);
		cluster->blocked.v[i].value.expiry = c->now + (i % 2 ? 10 : 20) * DAY_NS;
	}
	cluster->blocked.n = (size_t)n;
	return cluster;
}

static void manager_set(struct controllers *c, const char *id, uint32_t level)
{
	const struct node *old = store_node(c->store, id);
	struct node *n = old ? object_clone(&old->o) : object_new(KIND_NODE, id, c->now);
	struct changes batch;

	changes_init(&batch);
	n->spec.role = ROLE_MANAGER;
	n->description.feature_level = level;
	if (old)
		changes_update(&batch, &old->o, &n->o, c->now);
	else
		changes_create(&batch, &n->o);
	controllers_apply(c, &batch);
}

static void all_are_known(const struct controllers *c, int step, int every)
{
	char id[ID_CLUSTER_LEN + 1];

	for (int i = step % every; i < MANY; i += every) {
		name(id, i);
		if (!is_object(c, id) && !is_blocked(c, id))
			fail_msg("%s is forgotten in step %d", id, step);
	}
}

/* Steps the controller, dropping every second batch and occasionally changing the leader. */
static void steps_with_losses(struct controllers *c)
{
	struct controller *controller = c->controller[REMOVED];
	int steps = 0;

	for (; cluster_of(c)->blocked.n && steps < 1000; steps++) {
		struct changes batch;
		struct controller_step step = {.store = c->store, .now_ns = c->now, .out = &batch};

		changes_init(&batch);
		(void)controller->class->step(controller, &step);
		assert_true(batch.bytes < LIMIT_ENTRY);
		if (steps % 2) {
			changes_done(&batch);
			if (steps % 50 == 1)
				controller_reset(controller, c->store);
			continue;
		}
		controllers_apply(c, &batch);
		all_are_known(c, steps, 997);
	}
	assert_in_range(steps, MANY / CONTROLLER_SLICE, 999);
}

static void a_long_list_becomes_objects(void **state)
{
	struct controllers *c = controllers_new(1);
	char id[ID_CLUSTER_LEN + 1];
	struct changes batch;

	/* Such a list can only come from a snapshot; no log entry could hold it. */
	changes_init(&batch);
	changes_create(&batch, &cluster_with(c, MANY)->o);
	controllers_apply(c, &batch);
	manager_set(c, "new", FEATURE_LEVEL);
	manager_set(c, "old", 0);
	controllers_pass(c, NS_PER_SEC);
	assert_int_equal(cluster_of(c)->blocked.n, MANY);
	assert_int_equal(cluster_of(c)->feature_level, 1);
	manager_set(c, "old", FEATURE_LEVEL);
	steps_with_losses(c);
	assert_int_equal(cluster_of(c)->feature_level, FEATURE_REMOVED_NODES);
	all_are_known(c, 0, 1);
	controllers_pass(c, 11 * DAY_NS + SURE_NS);
	name(id, 0);
	assert_true(is_object(c, id));
	name(id, 1);
	assert_false(is_object(c, id));
	controllers_reset(c);
	controllers_pass(c, 10 * DAY_NS);
	name(id, 0);
	assert_false(is_object(c, id));
	controllers_free(c);
}

static void a_list_becomes_objects_only_above_the_limit(void **state)
{
	for (int over = 0; over <= 1; over++) {
		struct controllers *c = controllers_new(1);
		const int n = LIMIT_REMOVED_IN_ONE + over;
		struct changes batch;

		changes_init(&batch);
		changes_create(&batch, &cluster_with(c, n)->o);
		controllers_apply(c, &batch);
		manager_set(c, "manager", FEATURE_REMOVED_NODES);
		controllers_pass(c, NS_PER_SEC);
		assert_int_equal(cluster_of(c)->blocked.n, over ? 0 : n);
		assert_int_equal(store_count(c->store, KIND_REMOVED_NODE), over ? n : 0);
		controllers_free(c);
	}
}

/* While an old manager prevents the migration, a list that is too large to write is left alone. */
static void a_list_that_cannot_be_written_stops_nobody(void **state)
{
	struct controllers *c = controllers_new(1);
	struct changes batch;

	changes_init(&batch);
	changes_create(&batch, &cluster_with(c, 2 * MANY)->o);
	controllers_apply(c, &batch);
	manager_set(c, "old", 0);
	controllers_pass(c, 12 * DAY_NS); /* half have expired, but the rest is still too large */
	assert_int_equal(cluster_of(c)->blocked.n, 2 * MANY);
	controllers_free(c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(ids_of_removed_nodes),
		cmocka_unit_test(a_clock_that_stays_ahead_forgets_no_record),
		cmocka_unit_test(a_wrong_clock_forgets_nobody),
		cmocka_unit_test(a_long_list_becomes_objects),
		cmocka_unit_test(a_list_becomes_objects_only_above_the_limit),
		cmocka_unit_test(a_list_that_cannot_be_written_stops_nobody),
	};

	return RUN_TESTS(tests);
}
