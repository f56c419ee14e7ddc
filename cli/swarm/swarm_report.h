/*
 * What `swarm recover` and `swarm restore` print alike.
 */
#pragma once

#include "cli/cli.h"
#include "model/wire/recovery.h"

void report_kept(struct cli *c, const struct recovery_report *r);
/* Prints what a running swarm loses, or has lost (`done`), by a take-over. */
void report_lost(struct cli *c, const struct recovery_report *r, bool done);
