/*
 * The swarm's default for shoal.publish.on, for the commands that show where ports are open.
 */
#pragma once

#include "cli/cli.h"

/* Sets `ret` to the default, or to NULL if there is none. The caller frees it. */
int publish_default_get(struct cli *c, char **ret, struct err *e);
