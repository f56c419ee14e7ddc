/*
 * Accumulates the time that a manager is behind; see overload.h.
 *
 * The callers pass in monotonic times.
 */
#include "manager/liveness/overload.h"

#include "base/limits/swarm/liveness.h"
#include "base/mem.h"

bool overload_sample(struct overload_watch *w, uint64_t now_ms, uint64_t period_ms, bool queued)
{
	uint64_t ms = w->sampled_ms ? now_ms - w->sampled_ms : 0;

	w->sampled_ms = now_ms;
	if (queued || ms > 2 * period_ms)
		w->behind_ms = MIN_OF(w->behind_ms + ms, (uint64_t)LIMIT_BEHIND_MS);
	else
		w->behind_ms -= MIN_OF(w->behind_ms, ms / 2);
	return w->behind_ms == LIMIT_BEHIND_MS;
}
