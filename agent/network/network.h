/*
 * What agent/container asks of the networks: checking what a user asked for, connecting a container
 * that its shim has made, disconnecting it, and serving its names. The public functions on networks
 * are in engine.h.
 */
#pragma once

#include "agent/engine/engine.h"
#include "agent/network/endpoint/container.h"

/*
 * Opens database and predefined networks, and removes what a crash has left. Blocks. Comes before
 * any container.
 */
int networks_open(struct engine *e, struct err *err);
void networks_close(struct engine *e, void (*done)(void *arg), void *arg);

/* Adds the warnings of `info`: what the kernel lacks, and whose rules block containers' traffic. */
void network_warnings(struct engine *e, struct strs *ret);
