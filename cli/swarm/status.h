/*
 * The swarm's problems as warnings of the commands that change its nodes.
 */
#pragma once

#include "cli/cli.h"

/* Returns whether a tunnel of the node with this ID has a problem. */
bool tunnel_problem_exists(struct cli *c, const char *node);
/*
 * Warns if the swarm has two managers. Unless `node` is NULL, also warns about the hostname and the
 * tunnels of the node with this ID. Returns whether one of these problems is critical.
 */
bool membership_warn(struct cli *c, const char *node);
