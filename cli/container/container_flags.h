/*
 * Building a container's spec from the flags of `run` and `create`.
 *
 * Only syntax is checked here. The daemon validates the result.
 */
#pragma once

#include "cli/flags.h"
#include "model/host/container.h"

/*
 * Fills the zeroed `ret` from the flags and "IMAGE [COMMAND] [ARG...]". Set `attached` if a client
 * will attach to the container. Returns 0, or -errno with a message.
 */
int container_spec_fill(const struct flags *f, bool attached, struct container_create *ret,
			struct err *e);
/* Fills in the resource limits and the restart policy, which `update` can change too. */
int container_limits_fill(const struct flags *f, struct host_config *h, struct err *e);

/* Parts of container_spec_fill() that have their own source files. */
int container_ports_fill(const struct flags *f, struct container_create *ret, struct err *e);
int container_networks_fill(const struct flags *f, struct container_create *ret, struct err *e);
int container_devices_fill(const struct flags *f, struct host_config *h, struct err *e);
