/*
 * Warnings about a new container's settings.
 *
 * Docker refuses most of these values. They are harmless, and programs that were written against
 * earlier releases may send them.
 */
#pragma once

#include "model/host/container.h"

/* Adds a warning for each setting that is invalid or has no effect, after container_check(). */
void container_warn(const struct container_config *c, const struct host_config *h,
		    struct strs *warnings);
