/*
 * Tests of the store's task indexes against a plain array, and of packed tasks.
 *
 * Random batches are applied, staged, rejected and rewound, while older forks must stay unchanged.
 */
#include "unit/test.h"

#include <stdio.h>

#include "base/limits/swarm/raft.h"
#include "base/mem.h"
#include "manager/store/store.h"

#define TASKS 200
#define OWNERS 3
#define ROUNDS 1500

/* The owners share their first eight characters, and thereby their rank in a tree. */
static const char *const owners[OWNERS] = {"same-rank-a", "same-rank-b", "same-rank-bb"};

/* What a store should contain. The tasks are kept alive by the store. */
struct model {
	const struct task *tasks[TASKS];
};

static unsigned pick(unsigned below)
{
	static uint32_t seed = 7;

	seed = seed * 1664525 + 1013904223;
	return (seed >> 8) % below;
}

static const char *id_of(unsigned i)
{
	static char id[16];

	(void)snprintf(id, sizeof id, "task%04u", i);
	return id;
}

static struct task *task_random(unsigned i)
{
	struct task *t = object_new(KIND_TASK, id_of(i), 1);

	t->service = xstrdup(owners[i % OWNERS]);
	t->template_version = 1 + pick(2);
	t->node = pick(4) ? xstrdup(owners[pick(OWNERS)]) : NULL;
	t->desired = pick(3) ? TASK_RUNNING : TASK_SHUTDOWN;
	t->status.state = pick(2) ? TASK_RUNNING : TASK_PENDING;
	return t;
}

/* Adds changes of different tasks to the batch, and makes them in the model. */
static void batch_fill(struct changes *c, struct model *m)
{
	for (unsigned i = pick(40); i < TASKS; i += 1 + pick(40)) {
		const struct task *old = m->tasks[i];
		struct task *cur = old && pick(3) == 0 ? NULL : task_random(i);

		if (!cur)
			changes_delete(c, &old->o);
		else if (old)
			changes_update(c, &old->o, &cur->o, 2);
		else
			changes_create(c, &cur->o);
		m->tasks[i] = cur;
	}
}

static void assert_next(struct store_walk *w, const struct task *t, struct task_counts *counts)
{
	assert_ptr_equal(store_walk_next(w), t);
	counts->tasks++;
	counts->wanted += task_is_wanted(t);
	counts->running += task_is_wanted(t) && t->status.state == TASK_RUNNING;
	counts->charged += task_is_charged(t);
	counts->live += task_is_live(t);
}

static void assert_end(struct store_walk *w, struct task_counts got, struct task_counts expected)
{
	assert_null(store_walk_next(w));
	assert_memory_equal(&got, &expected, sizeof got);
}

static void assert_owner(const struct store *s, const struct model *m, const char *owner)
{
	struct task_counts of_service = {0}, of_node = {0};
	struct store_walk w;

	store_walk_service_tasks(&w, s, owner);
	for (uint64_t version = 1; version <= 2; version++)
		for (unsigned i = 0; i < TASKS; i++)
			if (m->tasks[i] && m->tasks[i]->template_version == version &&
			    strcmp(m->tasks[i]->service, owner) == 0)
				assert_next(&w, m->tasks[i], &of_service);
	assert_end(&w, store_service_counts(s, owner), of_service);
	assert_int_equal(store_template_users(s, owner, 1) + store_template_users(s, owner, 2),
			 of_service.tasks);
	store_walk_node_tasks(&w, s, owner);
	for (unsigned i = 0; i < TASKS; i++)
		if (m->tasks[i] && strcmp(str_or_empty(m->tasks[i]->node), owner) == 0)
			assert_next(&w, m->tasks[i], &of_node);
	assert_end(&w, store_node_counts(s, owner), of_node);
}

/* Without `indexes`, it only looks tasks up, which leaves a fork's changes deferred. */
static void assert_holds(const struct store *s, const struct model *m, bool indexes)
{
	size_t n = 0;

	for (unsigned i = 0; i < TASKS; i++) {
		assert_ptr_equal(store_task(s, id_of(i)), m->tasks[i]);
		n += m->tasks[i] != NULL;
	}
	for (unsigned i = 0; indexes && i < OWNERS; i++)
		assert_owner(s, m, owners[i]);
	if (indexes)
		assert_int_equal(store_count(s, KIND_TASK), n);
}

/* Applies or stages a random batch. One in four ends with a change that is rejected. */
static void batch_try(struct store *s, struct model *m, bool stage)
{
	uint64_t version = store_version(s);
	bool rejected = pick(4) == 0;
	struct model next = *m;
	struct store_result r;
	struct changes c;

	changes_init(&c);
	batch_fill(&c, &next);
	if (rejected)
		changes_delete(&c, &(struct object){.kind = KIND_TASK, .id = (char *)"missing"});
	if (stage)
		store_stage(s, &c, 0, &r);
	else
		store_apply_changes(s, &c, &r);
	changes_done(&c);
	assert_int_equal(r.verdict, rejected ? STORE_MISSING : STORE_APPLIED);
	assert_int_equal(store_version(s), version + (!rejected && !stage));
	assert_int_equal(r.version, store_version(s));
	if (!rejected)
		*m = next;
}

static void indexes_match_a_model(void **state)
{
	struct store *s = store_new(), *fork = store_fork(s);
	struct model applied = {0}, staged = {0}, marked = {0};

	for (unsigned round = 0; round < ROUNDS; round++) {
		unsigned action = pick(10);

		if (action < 3) {
			batch_try(s, &applied, false);
		} else if (action < 7) {
			batch_try(fork, &staged, true);
		} else if (action == 7) {
			store_mark(fork);
			marked = staged;
		} else if (action == 8) {
			store_rewind(fork);
			staged = marked;
		} else {
			store_free(fork);
			fork = store_fork(s);
			marked = staged = applied;
		}
		assert_holds(s, &applied, action < 3);
		assert_holds(fork, &staged, pick(4) == 0);
	}
	store_free(s); /* a fork may outlive its origin */
	assert_holds(fork, &staged, true);
	store_free(fork);
}

static void on_garbage(void *arg)
{
	++*(unsigned *)arg;
}

static void a_fork_leaves_its_garbage_to_the_origin(void **state)
{
	struct store *s = store_new(), *fork = store_fork(s);
	unsigned told = 0, rounds = 0;
	struct store_watch watch = {.garbage = on_garbage, .arg = &told};
	struct store_result r;
	struct changes c;

	store_watch_add(s, &watch);
	changes_init(&c);
	for (unsigned i = 0; i < LIMIT_BATCH; i++)
		changes_create(&c, &task_random(i)->o);
	store_apply_changes(fork, &c, &r);
	changes_done(&c);
	assert_int_equal(store_count(fork, KIND_TASK), LIMIT_BATCH);
	store_free(fork);
	assert_int_equal(told, 1);
	while (store_collect(s))
		rounds++;
	assert_true(rounds > 2);
	store_free(s);
}

/* Decodes the task's encoding and the `extra` bytes, and compares the result with tlv_read()'s. */
static bool decodes_packed(const struct task *t, const char *extra)
{
	auto_buf bytes = BUF_INIT(LIMIT_ENTRY);
	struct task plain = {0};
	struct object *o, *clone;
	bool packed;

	assert_int_equal(tlv_write(&task_table, t, &bytes), 0);
	assert_int_equal(buf_adds(&bytes, extra), 0);
	assert_int_equal(tlv_read(&task_table, bytes.p, bytes.len, &plain, NULL), 0);
	assert_int_equal(object_decode(KIND_TASK, bytes.p, bytes.len, &o, NULL), 0);
	packed = o->packed;
	assert_true(table_equal(&task_table, o, &plain));
	clone = object_clone(o);
	object_unref(o);
	assert_false(clone->packed);
	assert_true(table_equal(&task_table, clone, &plain));
	object_unref(clone);
	table_done(&task_table, &plain);
	return packed;
}

static void ordinary_tasks_are_packed(void **state)
{
	struct task *t = task_random(1);

	assert_true(decodes_packed(t, ""));
	t->status.container = xcalloc(1, sizeof *t->status.container);
	t->status.container->container = xstrdup("container");
	t->status.container->exit_code = -1;
	for (int i = 0; i < 3; i++) {
		struct attachment *a = LIST_ADD(&t->networks);

		a->network = xstrdup(owners[i]);
		for (int k = 0; k < i; k++)
			strs_add(&a->addresses, id_of((unsigned)k));
	}
	assert_true(decodes_packed(t, ""));
	assert_false(decodes_packed(t, "\xf8\x07\x01")); /* an unknown field */
	assert_false(decodes_packed(t, "\x52\x01x"));    /* the service, a second time */
	t->status.err = xasprintf("%4000s", "too long");
	assert_false(decodes_packed(t, ""));
	object_unref(&t->o);
}

/* Whatever a damaged encoding is packed as, tlv_read() reads the same. */
static void damaged_tasks_decode_alike(void **state)
{
	auto_buf bytes = BUF_INIT(LIMIT_ENTRY);
	struct task *t = task_random(1);

	strs_add(&LIST_ADD(&t->networks)->addresses, "10.0.0.1/24");
	strs_add(&LIST_ADD(&t->networks)->aliases, "alias");
	assert_int_equal(tlv_write(&task_table, t, &bytes), 0);
	for (size_t i = 0; i < bytes.len * 256; i++) {
		auto_free char *damaged = xmemdup(bytes.p, bytes.len);
		struct object *o = NULL;
		struct task plain = {0};

		damaged[i / 256] = (char)i;
		assert_int_equal(object_decode(KIND_TASK, damaged, bytes.len, &o, NULL),
				 tlv_read(&task_table, damaged, bytes.len, &plain, NULL));
		assert_true(!o || table_equal(&task_table, o, &plain));
		object_unref(o);
		table_done(&task_table, &plain);
	}
	object_unref(&t->o);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(indexes_match_a_model),
		TEST(a_fork_leaves_its_garbage_to_the_origin),
		TEST(ordinary_tasks_are_packed),
		TEST(damaged_tasks_decode_alike),
	};

	return RUN_TESTS(tests);
}
