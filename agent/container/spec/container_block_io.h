/*
 * A container's block I/O weights and rate limits.
 *
 * The API names devices by their paths on the host, and cgroups by their numbers. The paths are
 * resolved at every start, because the numbers can change with a reboot.
 */
#pragma once

#include "model/host/container.h"
#include "runtime/container/spec/spec.h"

#define BLOCK_WEIGHT_MIN 10
#define BLOCK_WEIGHT_MAX 1000

/* Validates the settings and adds them to `ret`. Returns 0 or -EINVAL. It blocks. */
int container_block_io(const struct host_config *h, struct spec_block_io *ret, struct err *e);
