/*
 * The daemon's implementation of struct world, based on a libuv loop and the kernel's clocks.
 */
#pragma once

#include <uv.h>

#include "manager/world/world.h"

/* `loop` must outlive all timers and jobs. */
void world_uv_init(struct world *w, uv_loop_t *loop);
