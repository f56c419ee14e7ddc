/*
 * Stopping all containers because the host shuts down.
 */
#pragma once

#include "agent/engine/engine.h"

/*
 * Stops each container on which no running one depends, with its own signal and grace period, and
 * lets none start again in this daemon. Restart policies apply at the next boot. Repeat this until
 * it returns 0, which is the number of containers that it still waits for.
 *
 * `service_depends` maps the name of a service to the value of its DEPENDS_LABEL.
 */
size_t engine_shutdown_step(struct engine *engine, const struct strmap *service_depends);
