/*
 * Histograms of durations. See histogram.h.
 */
#include "base/histogram.h"

#include "base/clock.h"

#define MS(n) ((n)*NS_PER_MS)

const int64_t histogram_bounds_ns[HISTOGRAM_BOUNDS] = {
	MS(1),   MS(5),    MS(10),   MS(25),   MS(50),    MS(100),   MS(250),
	MS(500), MS(1000), MS(2500), MS(5000), MS(10000), MS(60000),
};

void histogram_add(struct histogram *h, int64_t ns)
{
	unsigned i = 0;

	while (i < HISTOGRAM_BOUNDS && ns > histogram_bounds_ns[i])
		i++;
	h->counts[i]++;
	h->sum_s += (double)ns / NS_PER_SEC;
}
