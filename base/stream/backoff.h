/*
 * Exponential backoff with jitter.
 *
 * The jitter keeps nodes that lost the same peer from reconnecting in lockstep. The caller supplies
 * the random number, so the simulation can use this too.
 */
#pragma once

#include <stdint.h>

struct backoff {
	uint32_t min_ms, max_ms;
	uint32_t tries; /* since the last success */
};

/* The range for reconnecting nodes, as in Docker Swarm. */
#define BACKOFF_INIT ((struct backoff){.min_ms = 100, .max_ms = 8000})

/* Counts an attempt and returns a delay between 50% and 100% of MIN(min_ms * 2^tries, max_ms). */
uint32_t backoff_next_ms(struct backoff *b, uint64_t random);
void backoff_reset(struct backoff *b);
