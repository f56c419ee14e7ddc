/*
 * Positions in the swarm's history, which decide whether assignments may delete a task.
 *
 * Assignments that omit a task prove that the managers have deleted it only if they come from a
 * state that once had the task. A lagging manager's state may predate it. So may the state after a
 * recovery, which starts a new generation, or after the only manager was started from an old copy.
 */
#include <string.h>

#include "agent/worker/worker_impl.h"
#include "base/mem.h"

#define T struct assign_position
static const struct field assign_position_fields[] = {
	FIELD_STR(T, 1, generation, NULL, 0),
	FIELD_U64(T, 2, version, NULL, 0),
	FIELD_U64(T, 3, sender, NULL, 0),
};
#undef T
TABLE_DEFINE(assign_position, assign_position_fields, TABLE_REST(assign_position));

static const char *worker_generation(const struct worker *w)
{
	return str_or_empty(w->config.generation ? w->config.generation(w->config.arg) : NULL);
}

static bool position_is_in_generation(const struct worker *w, const struct assign_position *p)
{
	return strcmp(str_or_empty(p->generation), worker_generation(w)) == 0;
}

void position_set(const struct worker *w, const struct session_assign *a,
		  struct assign_position *ret)
{
	if (!position_is_in_generation(w, ret))
		str_set(&ret->generation, worker_generation(w));
	ret->version = a->results_in;
	ret->sender = a->sender;
}

bool position_precedes(const struct worker *w, const struct assign_position *p,
		       const struct session_assign *a)
{
	if (!position_is_in_generation(w, p) || a->results_in < p->version)
		return false;
	/* A manager that started from an old copy reaches the same versions with other changes. */
	return !a->alone_from || !p->sender || p->sender == a->sender ||
	       p->version <= a->alone_from;
}

void positions_complete(struct worker *w)
{
	const struct session_assign unknown = {0};
	struct work *work, *next;

	HASH_ITER (hh, w->works, work, next) {
		work->position_unknown = !work->record.seen.version;
		if (work->position_unknown)
			position_set(w, &unknown, &work->record.seen);
	}
	if (!w->seen.version)
		position_set(w, &unknown, &w->seen);
}

uint64_t worker_assigned_version(const struct worker *w)
{
	return position_is_in_generation(w, &w->seen) ? w->seen.version : 0;
}
