/*
 * The unlock key, which `swarm init` and `swarm update` show when they turn autolock on.
 */
#pragma once

#include "cli/cli.h"

/* Prints the swarm's unlock key: alone if `quiet` is set, and otherwise with instructions. */
int unlock_key_print(struct cli *c, bool quiet, struct err *e);
