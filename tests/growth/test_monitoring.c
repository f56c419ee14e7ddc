/*
 * Growth tests of monitoring: a usage report costs the same in any swarm, and a scrape is linear.
 */
#include "growth/stocked_store.h"

#include "api/metrics/metrics_impl.h"
#include "base/clock.h"
#include "manager/session/usage.h"

/* A leader, as far as the swarm's metrics use it. */
struct manager {
	struct store *store;
	struct usage *usage;
};

struct store *manager_store(struct manager *m)
{
	return m->store;
}

const struct usage *manager_usage(const struct manager *m)
{
	return m->usage;
}

int manager_readable(struct manager *m, struct err *e)
{
	return 0;
}

bool manager_is_leading(const struct manager *m)
{
	return true;
}

static struct manager small, large;

static void node_reports(struct manager *m, unsigned i, uint64_t memory)
{
	struct text node = id_of(KIND_NODE, i), task = id_of(KIND_TASK, i);
	struct usage_sample sample = {.id = task.s, .memory = memory};

	usage_add(m->usage, &(struct usage_report){.node.id = node.s, .tasks = {&sample, 1}},
		  NS_PER_SEC);
}

static void manager_stock(struct manager *m, unsigned n)
{
	m->store = stock_new(n);
	m->usage = usage_new(m->store);
	for (unsigned i = 0; i < n; i++)
		node_reports(m, i, 1);
}

static int managers_start(void **state)
{
	manager_stock(&small, SMALL);
	manager_stock(&large, LARGE);
	return 0;
}

static int managers_stop(void **state)
{
	usage_free(small.usage);
	usage_free(large.usage);
	store_free(small.store);
	store_free(large.store);
	return 0;
}

static struct work reports_to(struct manager *m)
{
	const struct object *service = store_get(m->store, KIND_SERVICE, id_of(KIND_SERVICE, 0).s);
	struct work work;

	work_begin();
	for (unsigned i = 0; i < SMALL; i++)
		node_reports(m, i, 7);
	work = work_end();
	assert_int_equal(usage_find(m->usage, service)->memory, 7);
	return work;
}

static void test_usage_report(void **state)
{
	assert_work_constant(reports_to(&small), reports_to(&large));
}

static struct work scrape_of(struct manager *m, unsigned n)
{
	auto_free char *last =
		xasprintf("shoal_service_ready_tasks{service=\"%s\"", name_of(n - 1).s);
	const struct api_metrics metrics = {.manager = m};
	auto_buf out = BUF_INIT(4u << 20);
	struct swarm_metrics *s;
	struct work work;

	work_begin();
	s = swarm_metrics_new(&metrics);
	while (!swarm_metrics_write(s, &out, out.len + 1024))
		continue;
	swarm_metrics_free(s);
	work = work_end();
	assert_non_null(strstr(buf_text(&out), last));
	return work;
}

static void test_scrape(void **state)
{
	assert_work_linear(scrape_of(&small, SMALL), scrape_of(&large, LARGE));
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {TEST(test_usage_report), TEST(test_scrape)};

	work_run_counted(argv);
	return RUN_TESTS_WITH(tests, managers_start, managers_stop);
}
