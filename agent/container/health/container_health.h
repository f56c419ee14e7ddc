/*
 * Container health checks, as the lifecycle sees them.
 */
#pragma once

#include "agent/container/state/container_live.h"

/* Starts the health check, if there is one. `new_run` resets the status to "starting". */
void health_start(struct container_live *l, bool new_run);
/* Stops checking after an exit, on pause or at shutdown. A probe in progress is discarded. */
void health_stop(struct container_live *l);
