/*
 * Turns a user's seccomp profile into the runtime's form: the part that applies to this machine and
 * to the container's capabilities. Called by container_spec.c.
 */
#pragma once

#include "runtime/container/spec/spec.h"

/* `ret` belongs to a new spec, and spec_done() frees it. -EINVAL with the reason. */
int seccomp_spec_make(const char *profile, const struct spec_strs *caps, struct spec_seccomp *ret,
		      struct err *e);
