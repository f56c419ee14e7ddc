/*
 * A cache that resolves service and node IDs to names, for the commands that show tasks.
 */
#pragma once

#include "cli/cli.h"

struct names {
	struct cli *c;
	struct strmap services;
	struct strmap nodes;
	bool off; /* --no-resolve */
};

/* These return the name, or the ID if it cannot be resolved. `n` owns the name. */
const char *names_service(struct names *n, const char *id);
const char *names_node(struct names *n, const char *id);
void names_done(struct names *n);
