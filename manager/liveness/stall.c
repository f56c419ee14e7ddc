/*
 * Measures how late a timer fires; see stall.h.
 *
 * The callers pass in monotonic times.
 */
#include "manager/liveness/stall.h"

void stall_expect(struct stall_watch *w, uint64_t now_ms, uint64_t delay_ms)
{
	if (!w->due_ms || now_ms <= w->due_ms + STALL_MIN_MS)
		w->due_ms = now_ms + delay_ms;
}

uint64_t stall_measure(struct stall_watch *w, uint64_t now_ms)
{
	uint64_t late = w->due_ms && now_ms > w->due_ms ? now_ms - w->due_ms : 0;

	w->due_ms = 0;
	return late > STALL_MIN_MS ? late : 0;
}
