/*
 * Detects stalls of the daemon itself from a timer that fires late.
 *
 * Swapping, a hung disk or SIGSTOP can stall the daemon. When it resumes, timers fire before
 * waiting messages are read, so a manager would otherwise mistake its own stall for the silence of
 * all nodes.
 */
#pragma once

#include <stdint.h>

#define STALL_MIN_MS 500 /* a shorter delay is not a stall */

struct stall_watch {
	uint64_t due_ms; /* when the timer should fire; 0 if it is not running */
};

/* Call when starting the timer. If the timer is already overdue, its deadline is kept. */
void stall_expect(struct stall_watch *w, uint64_t now_ms, uint64_t delay_ms);
/* Call when the timer fires. Returns the length of the stall in milliseconds, or 0. */
uint64_t stall_measure(struct stall_watch *w, uint64_t now_ms);
