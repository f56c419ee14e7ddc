/*
 * Growth tests of lists: a filter costs as much as what it selects, and so does a service's status.
 */
#include "growth/stocked_store.h"

#include "api/cluster/selection.h"
#include "api/cluster/service_status.h"

#define STACK_1 LABEL_STACK "=s1"

static struct store *small, *large;

static int stores_start(void **state)
{
	small = stock_new(SMALL);
	large = stock_new(LARGE);
	return 0;
}

static int stores_stop(void **state)
{
	store_free(small);
	store_free(large);
	return 0;
}

/* ---- Filters ---- */

/* A list, and the numbers of the objects that it must yield: `first` and on, in this order. */
struct list {
	enum object_kind kind;
	const char *filters;
	unsigned first, count;
	const struct access_token *token;
	const char *reference;
};

static struct work list_in(const struct store *s, const struct list *l)
{
	static const char *const keys[] = {"id",   "name", "names",   "label", "node.label",
					   "role", "node", "service", NULL};
	struct err e = ERR_INIT;
	const struct object *o;
	struct selection x;
	struct filters f;
	struct work work;
	unsigned count = 0;

	assert_ok(filters_parse(l->filters, keys, &f, &e), &e);
	work_begin();
	selection_init(&x, s, l->kind);
	selection_by_token(&x, l->token);
	selection_by_filters(&x, &f);
	if (l->reference)
		selection_by_reference(&x, l->reference);
	while (selection_step(&x, &o)) {
		unsigned i = 0;

		if (!o)
			continue;
		for (size_t k = 0; k < 5; k++)
			i = 10 * i + (unsigned)(o->id[k] - '0');
		assert_int_equal(o->kind, l->kind);
		assert_int_equal(i, l->first + count);
		count++;
	}
	selection_done(&x);
	work = work_end();
	filters_done(&f);
	assert_int_equal(count, l->count);
	return work;
}

/* A short list is little more than a few searches, which take a step more in a deeper tree. */
#define SEARCH_PERCENT 200

static void assert_list_constant(struct list l)
{
	assert_work_within(list_in(small, &l), list_in(large, &l), SEARCH_PERCENT);
}

static void assert_filter_constant(enum object_kind kind, const char *filters, unsigned first,
				   unsigned count)
{
	assert_list_constant(
		(struct list){.kind = kind, .filters = filters, .first = first, .count = count});
}

static void test_by_id_prefix(void **state)
{
	assert_filter_constant(KIND_SERVICE, "{\"id\":[\"0001\"]}", 10, 10);
	assert_filter_constant(KIND_TASK, "{\"id\":[\"00017\",\"0001\"]}", 10, 10);
}

static void test_by_name(void **state)
{
	assert_filter_constant(KIND_SERVICE, "{\"name\":[\"s1_\",\"s2_\"]}", 10, 20);
	assert_filter_constant(KIND_SECRET, "{\"names\":[\"s1_12\"]}", 12, 1);
	assert_filter_constant(KIND_NODE, "{\"name\":[\"s1_\"]}", 10, 10);
	assert_filter_constant(KIND_TASK, "{\"name\":[\"s1_\"]}", 10, 10);
	assert_filter_constant(KIND_TASK, "{\"name\":[\"s1_12.13\"]}", 12, 1);
}

static void test_order_is_by_id(void **state)
{
	assert_filter_constant(KIND_SERVICE, "{\"name\":[\"s3_\",\"s1_\",\"s2_\"]}", 10, 30);
	assert_filter_constant(KIND_TASK, "{\"name\":[\"s1_15\",\"s1_\"]}", 10, 10);
}

static void test_by_reference(void **state)
{
	assert_list_constant(
		(struct list){.kind = KIND_SECRET, .first = 12, .count = 1, .reference = "s1_12"});
	assert_list_constant(
		(struct list){.kind = KIND_SECRET, .first = 12, .count = 1, .reference = "00012"});
}

static void test_by_the_rarest_label(void **state)
{
	static const char labels[] = "{\"label\":[\"tier=web\",\"" STACK_1 "\",\"tier\"]}";
	static const enum object_kind kinds[] = {KIND_SERVICE, KIND_TASK, KIND_SECRET, KIND_NODE};

	for (size_t i = 0; i < ARRAY_LEN(kinds); i++)
		assert_filter_constant(kinds[i], labels, 10, 10);
	assert_filter_constant(KIND_NODE, "{\"node.label\":[\"" STACK_1 "\"]}", 10, 10);
}

static void test_by_role(void **state)
{
	assert_filter_constant(KIND_NODE, "{\"role\":[\"manager\"]}", 0, 3);
}

static void test_tasks_by_owner(void **state)
{
	auto_free char *service = xasprintf("{\"service\":[\"%s\"]}", id_of(KIND_SERVICE, 7).s);
	auto_free char *node = xasprintf("{\"node\":[\"%s\"]}", id_of(KIND_NODE, 8).s);

	assert_filter_constant(KIND_TASK, service, 7, 1);
	assert_filter_constant(KIND_TASK, node, 8, 1);
}

static void test_by_token(void **state)
{
	struct access_token token = {.spec.role = ACCESS_DEPLOY};

	strs_add(&token.spec.stacks, "s1");
	assert_list_constant(
		(struct list){.kind = KIND_SERVICE, .first = 10, .count = 10, .token = &token});
	assert_list_constant(
		(struct list){.kind = KIND_TASK, .first = 10, .count = 10, .token = &token});
	strs_done(&token.spec.stacks);
}

static void test_without_a_filter(void **state)
{
	assert_work_linear(list_in(small, &(struct list){.kind = KIND_SERVICE, .count = SMALL}),
			   list_in(large, &(struct list){.kind = KIND_SERVICE, .count = LARGE}));
}

/* ---- The status of services ---- */

static struct service_status status_of(struct status_counter *c, const struct store *s, unsigned i)
{
	const struct service *service = store_service(s, id_of(KIND_SERVICE, i).s);

	while (!status_counter_step(c, s, service))
		;
	return c->found;
}

/* Service 0 gets `n` more tasks on node 1, one that has stopped, and two on a node that is down. */
static struct work status_with_tasks(unsigned n)
{
	struct status_counter c = {0};
	struct store *s = stock_new(3);
	struct node *down = stock_edit(s, KIND_NODE, 2);
	struct task *stopped = stock_task(3, 0, 2);
	struct service_status status;
	struct work work;

	down->status.state = NODE_DOWN;
	stock_put(s, down);
	stopped->desired = TASK_SHUTDOWN;
	stock_put(s, stopped);
	for (unsigned i = 0; i < 2 + n; i++)
		stock_put(s, stock_task(4 + i, 0, i < 2 ? 2 : 1));
	work_begin();
	status = status_of(&c, s, 0);
	work = work_end();
	assert_int_equal(status.running, 1 + n);
	assert_int_equal(status.desired, 3 + n);
	assert_int_equal(status_of(&c, s, 1).running, 1);
	assert_int_equal(status_of(&c, s, 2).running, 0);
	assert_int_equal(c.found.desired, 1);
	status_counter_done(&c);
	store_free(s);
	return work;
}

static void test_status_of_a_large_service(void **state)
{
	assert_work_within(status_with_tasks(SMALL), status_with_tasks(LARGE), SEARCH_PERCENT);
}

static struct work status_of_all(const struct store *s, unsigned n)
{
	struct status_counter c = {0};

	work_begin();
	for (unsigned i = 0; i < n; i++)
		assert_int_equal(status_of(&c, s, i).running, 1);
	status_counter_done(&c);
	return work_end();
}

static void test_status_of_all_services(void **state)
{
	assert_work_linear(status_of_all(small, SMALL), status_of_all(large, LARGE));
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(test_by_id_prefix),           TEST(test_by_name),
		TEST(test_order_is_by_id),         TEST(test_by_reference),
		TEST(test_by_the_rarest_label),    TEST(test_by_role),
		TEST(test_tasks_by_owner),         TEST(test_by_token),
		TEST(test_without_a_filter),       TEST(test_status_of_a_large_service),
		TEST(test_status_of_all_services),
	};

	work_run_counted(argv);
	return RUN_TESTS_WITH(tests, stores_start, stores_stop);
}
