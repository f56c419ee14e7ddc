/*
 * Warnings about a new container's settings.
 *
 * These values are probably mistakes, but the container works with them.
 */
#pragma once

#include "model/host/container.h"

/* Adds a warning for each setting that is invalid or has no effect, after container_check(). */
void container_warn(const struct container_config *c, const struct host_config *h,
		    struct strs *warnings);
