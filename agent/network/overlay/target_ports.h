/*
 * Finds tasks that have never listened on the target of a published TCP port.
 *
 * The check has no timer: each usage report collects the previous results and starts new polls. A
 * task that has listened on all its targets is not polled again until it or its ports change.
 */
#pragma once

#include "model/wire/usage.h"

struct engine;

/* Adds one such task of each service to ret->ports. */
void target_ports_check(struct engine *engine, struct node_findings *ret);
