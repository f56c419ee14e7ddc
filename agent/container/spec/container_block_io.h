/*
 * A container's block I/O weights and rate limits.
 *
 * The API names devices by their paths on the host, and cgroups by their numbers. The paths are
 * resolved at every start, because the numbers can change with a reboot.
 */
#pragma once

#include "model/host/container.h"
#include "runtime/container/spec/spec.h"

/* Validates the settings and adds them to `ret`. Returns 0 or -EINVAL. It blocks. */
int container_block_io(const struct host_config *h, struct spec_block_io *ret, struct err *e);
/* Removes the weights, with Docker's warnings, if this cgroup v1 host cannot apply them. */
void container_discard_for_v1(struct host_config *h, struct strs *warnings);
