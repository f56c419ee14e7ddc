/*
 * Detects that the daemon itself was stalled, by swapping, a hanging disk or SIGSTOP, from a timer
 * that fires late. On waking, timers fire before waiting messages are read, so without this a
 * manager would take its own stall for the silence of all nodes.
 */
#pragma once

#include <stdint.h>

#define STALL_MIN_MS 500 /* A timer that is less late than this shows no stall. */

struct stall_watch {
	uint64_t due_ms; /* when the timer should fire; 0: it is not running */
};

/* Call it when the timer is started. A timer that is already overdue stays so. */
void stall_expect(struct stall_watch *w, uint64_t now_ms, uint64_t delay_ms);
/* Call it when the timer fires. Returns the length of the stall in milliseconds, or 0. */
uint64_t stall_measure(struct stall_watch *w, uint64_t now_ms);
