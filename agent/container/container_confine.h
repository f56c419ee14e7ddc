/*
 * The default seccomp filter and AppArmor profile, which must exist before a container starts.
 */
#pragma once

#include "agent/container/spec/container_spec.h"

/*
 * Adds the default seccomp filter to the result of container_spec_make(), unless the container has
 * its own or none, and loads its AppArmor profile. It blocks.
 */
int container_confine(const struct container *c, const char *exec_root, struct spec *spec,
		      struct shim_config *shim, struct err *e);
