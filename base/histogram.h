/*
 * Histograms of durations, with the same fixed buckets for all.
 */
#pragma once

#include <stdint.h>

#define HISTOGRAM_BOUNDS 13

/* The inclusive upper bounds of the buckets, in ascending order. */
extern const int64_t histogram_bounds_ns[HISTOGRAM_BOUNDS];

/* Zero-initialize it. The counts are not cumulative, and the last one has no upper bound. */
struct histogram {
	uint64_t counts[HISTOGRAM_BOUNDS + 1];
	double sum_s;
};

void histogram_add(struct histogram *h, int64_t ns);
