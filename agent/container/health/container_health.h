/*
 * Container health checks, as the lifecycle sees them.
 */
#pragma once

#include "agent/container/state/container_live.h"

/* Starts the health and readiness probes, if any. `new_run` resets their status to "starting". */
void health_start(struct container_live *l, bool new_run);
/* Stops checking after an exit, on pause or at shutdown. A probe in progress is discarded. */
void health_stop(struct container_live *l);
