/*
 * The swarm's problems as warnings of the commands that change its nodes.
 */
#pragma once

#include "cli/cli.h"

/* Appends the texts of the problems of the node with this ID whose codes begin with `prefix`. */
int node_problems_get(struct cli *c, const char *prefix, const char *node, struct strs *ret,
		      struct err *e);
/*
 * Warns if the swarm has two managers. Unless `node` is NULL, also warns if the node with this ID
 * shares its hostname.
 */
void membership_warn(struct cli *c, const char *node);
