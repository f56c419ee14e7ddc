/*
 * Choosing the slots to remove when scaling down.
 *
 * Tasks without a node go first. Next come tasks on the nodes with the most replicas, so that the
 * remaining ones stay balanced. On a tie, tasks that are not running go before those that are.
 */
#include "base/mem.h"
#include "manager/controller/replicated.h"

#include <endian.h>
#include <string.h>

struct candidate {
	uint64_t slot;
	const char *node; /* node of the newest wanted task, or NULL */
	uint64_t head;    /* first bytes of `node` as an integer, for fast comparison */
	bool running;
	size_t copy; /* this is the n-th replica on its node, counting from 1 */
};

static bool choose_runs(const struct slot *slot)
{
	for (size_t i = 0; i < slot->n; i++)
		if (task_is_wanted(slot_task(slot, i)) &&
		    slot_task(slot, i)->status.state == TASK_RUNNING)
			return true;
	return false;
}

static uint64_t head_of(const char *node)
{
	uint64_t head = 0;

	(void)memccpy(&head, str_or_empty(node), '\0', sizeof head);
	return be64toh(head);
}

/* Groups by node for numbering. Running tasks get the lowest numbers. */
static int by_node(const void *pa, const void *pb)
{
	const struct candidate *a = pa, *b = pb;
	int nodes;

	if (a->head != b->head)
		return a->head < b->head ? -1 : 1;
	nodes = strcmp(str_or_empty(a->node), str_or_empty(b->node));
	if (nodes)
		return nodes;
	if (a->running != b->running)
		return a->running ? -1 : 1;
	return a->slot < b->slot ? -1 : a->slot > b->slot;
}

/* Sorts in removal order. */
static int by_worth(const void *pa, const void *pb)
{
	const struct candidate *a = pa, *b = pb;

	if (!a->node != !b->node)
		return a->node ? 1 : -1;
	if (a->node && a->copy != b->copy)
		return a->copy > b->copy ? -1 : 1;
	if (a->running != b->running)
		return a->running ? 1 : -1;
	return a->slot > b->slot ? -1 : a->slot < b->slot;
}

void replicated_choose(const struct slot_service *service, size_t excess, struct slot_plan *ret)
{
	struct candidate *v = xcalloc(service->used, sizeof *v);
	size_t n = 0;

	for (size_t i = 1; i < service->n; i++) {
		const struct slot *slot = &service->v[i];
		const struct task *t = slot->kept ? slot_wanted(slot) : NULL;

		if (!slot->kept)
			continue;
		v[n++] = (struct candidate){.slot = i,
					    .node = t ? t->node : NULL,
					    .head = head_of(t ? t->node : NULL),
					    .running = choose_runs(slot)};
	}
	qsort(v, n, sizeof *v, by_node);
	for (size_t i = 0; i < n; i++) {
		bool next = i && v[i].node && v[i - 1].node && !strcmp(v[i].node, v[i - 1].node);

		v[i].copy = next ? v[i - 1].copy + 1 : 1;
	}
	qsort(v, n, sizeof *v, by_worth);
	for (size_t i = 0; i < MIN_OF(n, excess); i++)
		slot_plan_add(ret, v[i].slot);
	free(v);
}
