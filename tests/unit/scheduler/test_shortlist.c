/*
 * Tests that shortlists give the same nodes as ranking all of them, through a random history.
 */
#include "unit/test.h"

#include <stdio.h>

#include "base/mem.h"
#include "scheduler/impl.h"

#define NODES 330 /* about 256 are known, which is where the number of buckets changes */
#define SERVICES 40
#define ROUNDS 3000
#define TASKS_MAX 12

struct held {
	unsigned service;
	char node[16];
};

struct history {
	struct scheduler *s[2]; /* the second ranks all nodes */
	struct node *nodes[NODES];
	struct task_spec specs[2]; /* the second has a constraint */
	char services[SERVICES][16];
	struct held held[ROUNDS * TASKS_MAX];
	unsigned n_held, shortlisted;
};

static unsigned pick(unsigned below)
{
	static uint32_t seed = 7;

	seed = seed * 1664525 + 1013904223;
	return (seed >> 8) % below;
}

static struct sched_group group_of(const struct history *h, unsigned service)
{
	return (struct sched_group){.service = h->services[service],
				    .spec = &h->specs[service % 2]};
}

static void node_change(struct history *h, struct node *n)
{
	bool removed = pick(9) < 2;

	n->status.state = pick(5) ? NODE_READY : NODE_DOWN;
	for (int i = 0; i < 2; i++) {
		if (removed)
			scheduler_node_remove(h->s[i], n->o.id);
		else
			scheduler_node_set(h->s[i], n);
	}
}

static void tasks_place(struct history *h, unsigned service)
{
	struct sched_group g = group_of(h, service);
	auto_buf why = BUF_INIT(SCHED_WHY_MAX);
	auto_free char *seed = xasprintf("%u", pick(1000));
	const char *nodes[2][TASKS_MAX];
	size_t n = 1 + pick(TASKS_MAX);

	for (int i = 0; i < 2; i++)
		assert_int_equal(scheduler_place(h->s[i], &g, seed, n, 0, nodes[i], &why), n);
	h->shortlisted += scheduler_work(h->s[0]) < scheduler_work(h->s[1]);
	for (int i = 0; i < 2; i++) {
		scheduler_rollback(h->s[i]);
		for (size_t k = 0; k < n; k++)
			scheduler_hold(h->s[i], &g, nodes[i][k], true);
	}
	for (size_t k = 0; k < n; k++) {
		assert_string_equal(nodes[0][k], nodes[1][k]);
		h->held[h->n_held].service = service;
		(void)snprintf(h->held[h->n_held++].node, sizeof h->held->node, "%s", nodes[0][k]);
	}
}

static void task_end(struct history *h, struct held *task, bool keeps_failing)
{
	struct sched_group g = group_of(h, task->service);

	for (int i = 0; i < 2; i++) {
		for (int k = 0; keeps_failing && k < SCHED_FAILURES; k++)
			scheduler_failed(h->s[i], g.service, 0, task->node, 0);
		scheduler_release(h->s[i], &g, task->node, true);
	}
	*task = h->held[--h->n_held];
}

static void shortlists_change_no_placement(void **state)
{
	auto_free struct history *h = xcalloc(1, sizeof *h);

	h->s[0] = scheduler_new();
	h->s[1] = scheduler_new();
	h->s[1]->no_shortlists = true;
	h->specs[1].placement = xcalloc(1, sizeof(struct placement));
	strs_add(&h->specs[1].placement->constraints, "node.labels.zone == east");
	for (unsigned i = 0; i < SERVICES; i++)
		(void)snprintf(h->services[i], sizeof h->services[i], "service%u", i);
	for (unsigned i = 0; i < NODES; i++) {
		auto_free char *id = xasprintf("node%u", i);

		h->nodes[i] = object_new(KIND_NODE, id, 1);
		strmap_set(&h->nodes[i]->spec.labels, "zone", i % 3 ? "east" : "west");
		node_change(h, h->nodes[i]);
	}
	for (unsigned round = 0; round < ROUNDS; round++) {
		if (pick(3) == 0)
			node_change(h, h->nodes[pick(NODES)]);
		tasks_place(h, pick(SERVICES));
		for (unsigned n = pick(TASKS_MAX); n > 0 && h->n_held > 0; n--)
			task_end(h, &h->held[pick(h->n_held)], pick(50) == 0);
	}
	assert_in_range(h->shortlisted, ROUNDS / 4, ROUNDS - 1);
	for (int i = 0; i < 2; i++) {
		scheduler_free(h->s[i]);
		table_done(&task_spec_table, &h->specs[i]);
	}
	for (unsigned i = 0; i < NODES; i++)
		object_free(&h->nodes[i]->o);
}

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(shortlists_change_no_placement)};

	return RUN_TESTS(tests);
}
