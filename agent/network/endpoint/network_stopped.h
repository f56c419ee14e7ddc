/*
 * The two halves of network_container_idle(), with which the daemon's startup need not expand
 * stopped containers.
 */
#pragma once

#include "agent/engine/engine.h"

/* Clears the addresses and ports of the container's last run. The networks need not be open. */
void network_stopped_clear(struct container *c);
/* Releases the endpoints and registrations that the container still has. */
void network_stopped_release(struct engine *engine, const struct container *c);
