/*
 * The table of task load measurements.
 */
#include "manager/controller/measures.h"

#include <string.h>

#include "base/clock.h"
#include "base/limits/swarm/autoscale.h"
#include "base/mem.h"

#define STALE_NS (LIMIT_AUTOSCALE_STALE * LIMIT_AUTOSCALE_MS * NS_PER_MS)
#define PRUNED_AT_ONCE 16 /* stale entries that are dropped for each one that is added */

static bool measures_is_stale(const struct measure *m, int64_t now_ns)
{
	return now_ns - m->at_ns > STALE_NS;
}

/* Drops some stale entries, since nothing else removes those of deleted tasks. */
static void prune(struct measures *m, int64_t now_ns)
{
	for (int i = 0; i < PRUNED_AT_ONCE; i++) {
		struct idset_entry *oldest = m->tasks.head;

		if (!oldest || !measures_is_stale(oldest->pointer, now_ns))
			return;
		free(oldest->pointer);
		idset_drop(&m->tasks, oldest);
	}
}

void measures_put(struct measures *m, const struct task_load *l, int64_t now_ns)
{
	size_t error_len = strnlen(str_or_empty(l->error), LIMIT_AUTOSCALE_ERROR);
	struct idset_entry *entry;
	struct measure *one;

	if (!l->task || strlen(l->task) > ID_CLUSTER_LEN)
		return;
	prune(m, now_ns);
	entry = idset_put(&m->tasks, l->task);
	idset_move_last(&m->tasks, entry);
	one = entry->pointer = xrealloc(entry->pointer, sizeof *one + error_len + 1);
	one->at_ns = now_ns;
	for (int k = 0; k < AUTOSCALE_KINDS; k++) {
		const int64_t *v = l->value[k];

		one->has[k] = v && *v >= 0 && *v <= LIMIT_METRIC_VALUE;
		one->value[k] = one->has[k] ? *v : 0;
	}
	*(char *)mempcpy(one->error, str_or_empty(l->error), error_len) = '\0';
}

const struct measure *measures_get(const struct measures *m, const char *task, int64_t now_ns)
{
	const struct idset_entry *entry = idset_find(&m->tasks, task);

	return entry && !measures_is_stale(entry->pointer, now_ns) ? entry->pointer : NULL;
}

void measures_clear(struct measures *m)
{
	IDSET_EACH (entry, &m->tasks)
		free(entry->pointer);
	idset_done(&m->tasks);
}
