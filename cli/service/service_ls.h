/*
 * The listings of `service ls` and `service ps`, which the stack commands reuse.
 */
#pragma once

#include "cli/cli.h"

/* These list the services or tasks that have `label` ("key=value") and return the exit status. */
int service_list(struct cli *c, const struct flags *f, const char *label);
int task_list(struct cli *c, const struct flags *f, const char *label);
