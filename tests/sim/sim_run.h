/*
 * Running one seed of the manager simulation.
 */
#pragma once

#include "sim/sim.h"

struct sim_result {
	char failure[512]; /* empty on success */
	uint64_t digest;
	unsigned acknowledged;
};

void sim_run_seed(const struct sim_options *options, struct sim_result *ret);
