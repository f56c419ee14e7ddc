/*
 * A service's number of active tasks on each node, in a hash table with linear probing.
 */
#include "scheduler/impl.h"

#include <assert.h>

static size_t count_home(const struct sched_service *service, const struct sched_node *node)
{
	return sched_mix((uintptr_t)node) & (service->cap_counts - 1);
}

/* Returns the node's entry, or the unused one where it belongs. */
static struct sched_count *count_find(const struct sched_service *service,
				      const struct sched_node *node)
{
	size_t at = count_home(service, node);

	while (service->counts[at].node && service->counts[at].node != node)
		at = (at + 1) & (service->cap_counts - 1);
	return &service->counts[at];
}

uint32_t sched_count_of(const struct sched_service *service, const struct sched_node *node)
{
	return service && service->n_counts ? count_find(service, node)->active : 0;
}

static void counts_grow(struct sched_service *service)
{
	auto_free struct sched_count *old = service->counts;
	size_t n = service->cap_counts;

	service->cap_counts = n ? 2 * n : 2;
	service->counts = xcalloc(service->cap_counts, sizeof *service->counts);
	for (size_t i = 0; i < n; i++)
		if (old[i].node)
			*count_find(service, old[i].node) = old[i];
}

void sched_count_add(struct sched_service *service, struct sched_node *node)
{
	struct sched_count *count;

	if (4 * (service->n_counts + 1) > 3 * service->cap_counts && !sched_count_of(service, node))
		counts_grow(service);
	count = count_find(service, node);
	count->node = node;
	service->n_counts += count->active++ == 0;
}

void sched_count_remove(struct sched_service *service, const struct sched_node *node)
{
	struct sched_count *count = count_find(service, node);
	size_t at = (size_t)(count - service->counts);

	assert(count->node == node);
	if (--count->active)
		return;
	count->node = NULL;
	service->n_counts--;
	/* The entries after the gap may have been displaced by this one, so insert them again. */
	while (service->counts[at = (at + 1) & (service->cap_counts - 1)].node) {
		struct sched_count moved = service->counts[at];

		service->counts[at] = (struct sched_count){0};
		*count_find(service, moved.node) = moved;
	}
}
