/*
 * Running one history of the daemon simulation.
 *
 * A history is the sequence of operator actions, client requests and faults that one seed
 * determines.
 */
#pragma once

#include "sim/sim.h"

struct history_options {
	uint64_t seed;
	int steps; /* number of actions and faults; if negative, the seed decides */
	bool trace;
	bool impact;         /* the history is one of those that impact.h describes */
	const char *without; /* skip histories of this kind; may be NULL */
	const char *only;    /* skip histories of all other kinds; may be NULL */
	const char *folder;  /* an empty directory for the hosts' disks */
};

struct history_result {
	char failure[512]; /* empty on success */
	const char *about; /* the kind of history */
	uint64_t digest;
	unsigned acknowledged; /* number of writes; with `impact`, of affected services */
	bool left_out;
};

void history_run(const struct history_options *options, struct history_result *ret);
