/*
 * A swarm of three managers for the end-to-end tests.
 */
#pragma once

#include "unit/whole/rig.h"

static inline struct rig *rig_three(void)
{
	struct rig *r = rig_new();

	(void)rig_manager(r, 1);
	(void)rig_manager(r, 2);
	RIG_UNTIL(r, voters_of(&r->hosts[0]) == 3);
	for (size_t i = 0; i < 3; i++)
		RIG_UNTIL(r,
			  manager_readable(r->hosts[i].manager, NULL) == 0 &&
				  store_count(manager_store(r->hosts[i].manager), KIND_NODE) == 3);
	return r;
}

/* Creates a service through `h`, retrying while there is no leader, as a client would. */
static inline struct asked create_anyhow(struct host *h, const char *name, unsigned replicas)
{
	uint64_t end = clock_mono_ms() + RIG_WAIT_MS;
	struct asked a;

	do {
		a = host_create(h, name, replicas);
		if (a.status == -EHOSTUNREACH)
			RIG_RUN_MS(h->rig, 10);
	} while (a.status == -EHOSTUNREACH && clock_mono_ms() < end);
	return a;
}
