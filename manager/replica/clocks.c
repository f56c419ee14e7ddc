/*
 * The median of the managers' clocks; see clocks.h.
 */
#include "manager/replica/clocks.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/limits/swarm/raft.h"
#include "base/mem.h"

void clocks_record(struct clocks *c, uint64_t member, int64_t wall_ns, uint64_t mono_ms)
{
	size_t at = 0;

	for (size_t i = 0; i < ARRAY_LEN(c->samples); i++) {
		if (c->samples[i].member == member) {
			at = i;
			break;
		}
		if (c->samples[i].at_ms < c->samples[at].at_ms)
			at = i;
	}
	c->samples[at].member = member;
	c->samples[at].wall_ns = wall_ns;
	c->samples[at].at_ms = mono_ms;
}

static int time_compare(const void *a, const void *b)
{
	int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

	return (x > y) - (x < y);
}

int64_t clocks_time(const struct clocks *c, int64_t own_ns, int64_t swarm_ns, uint64_t mono_ms)
{
	int64_t v[LIMIT_MANAGERS + 2] = {own_ns}, middle;
	size_t n = 1;

	for (size_t i = 0; i < ARRAY_LEN(c->samples); i++) {
		uint64_t since_ms = mono_ms - c->samples[i].at_ms;

		if (c->samples[i].member && since_ms < CLOCKS_VALID_MS)
			v[n++] = c->samples[i].wall_ns + (int64_t)since_ms * NS_PER_MS;
	}
	if (n % 2 == 0)
		v[n++] = swarm_ns;
	qsort(v, n, sizeof *v, time_compare);
	middle = v[n / 2];
	return own_ns >= middle - CLOCKS_NEAR_NS && own_ns <= middle + CLOCKS_NEAR_NS ? own_ns
										      : middle;
}
