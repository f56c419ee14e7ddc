/*
 * Growth tests of the network map: one change, and the delta that reports it, cost the same in
 * tables of N and 10 N entries.
 */
#include "growth/stocked_store.h"

#include "manager/netmap/netmap.h"

#define REPEATS 8

struct mapped {
	struct store *store;
	struct netmap *map;
	struct store_watch watch;
};

static struct mapped small, large;

static void map_changed(void *arg, const struct object *old, const struct object *cur)
{
	netmap_event(arg, old, cur);
}

static void mapped_start(struct mapped *m, unsigned n)
{
	m->store = stock_new(n);
	m->map = netmap_new(m->store, NULL, NULL, NULL);
	m->watch = (struct store_watch){.changed = map_changed, .arg = m->map};
	store_watch_add(m->store, &m->watch);
}

static void mapped_stop(struct mapped *m)
{
	store_watch_remove(m->store, &m->watch);
	netmap_free(m->map);
	store_free(m->store);
}

static int maps_start(void **state)
{
	mapped_start(&small, SMALL);
	mapped_start(&large, LARGE);
	return 0;
}

static int maps_stop(void **state)
{
	mapped_stop(&small);
	mapped_stop(&large);
	return 0;
}

static void frame_count(void *arg, struct frame *f)
{
	++*(unsigned *)arg;
}

/* Each change must reach an agent that has the shared network's table and that of the mesh. */
static struct work among(struct mapped *m, void *(*change)(const struct store *s, unsigned i))
{
	work_begin();
	for (unsigned i = 0; i < REPEATS; i++) {
		uint64_t shared = netmap_version(m->map, SHARED_NETWORK);
		uint64_t mesh = netmap_version(m->map, SESSION_MESH);
		unsigned frames = 0;

		stock_put(m->store, change(m->store, i));
		(void)netmap_frames(m->map, SHARED_NETWORK, shared, frame_count, &frames);
		(void)netmap_frames(m->map, SESSION_MESH, mesh, frame_count, &frames);
		assert_in_range(frames, 1, 2);
	}
	return work_end();
}

static void *task_start(const struct store *s, unsigned i)
{
	return stock_task(LARGE + i, i, i);
}

static void *task_stop(const struct store *s, unsigned i)
{
	struct task *t = stock_edit(s, KIND_TASK, REPEATS + i);

	t->status.state = t->desired = TASK_SHUTDOWN;
	return t;
}

static void *service_create(const struct store *s, unsigned i)
{
	return stock_service(LARGE + i);
}

static void *node_join(const struct store *s, unsigned i)
{
	return stock_node(LARGE + i);
}

static void *node_move(const struct store *s, unsigned i)
{
	struct node *n = stock_edit(s, KIND_NODE, 2 * REPEATS + i);

	str_set(&n->data_addr, "192.0.2.1");
	return n;
}

#define CONSTANT_TEST(change)                                                       \
	static void test_##change(void **state)                                     \
	{                                                                           \
		assert_work_constant(among(&small, change), among(&large, change)); \
	}
CONSTANT_TEST(task_start)
CONSTANT_TEST(task_stop)
CONSTANT_TEST(service_create)
CONSTANT_TEST(node_join)
CONSTANT_TEST(node_move)

static struct work derive_all(struct mapped *m)
{
	work_begin();
	netmap_reset(m->map);
	return work_end();
}

static void test_derive_all(void **state)
{
	assert_work_linear(derive_all(&small), derive_all(&large));
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(test_task_start), TEST(test_task_stop), TEST(test_service_create),
		TEST(test_node_join),  TEST(test_node_move), TEST(test_derive_all),
	};

	work_run_counted(argv);
	return RUN_TESTS_WITH(tests, maps_start, maps_stop);
}
