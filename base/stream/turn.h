/*
 * The duration of the current event-loop iteration.
 *
 * Heartbeats, sessions and clients wait while an iteration runs. The measure is the thread's CPU
 * time, so load on the host affects it only through cold caches. main/daemon_turns.c marks the
 * start of each iteration.
 */
#pragma once

#include <stdint.h>

/* Marks the start of an iteration on this thread. */
void turn_begin(void);
/* Returns the thread's CPU time since turn_begin(), or 0 if that was never called. */
uint64_t turn_spent_ns(void);
