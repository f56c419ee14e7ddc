/*
 * Converts a custom seccomp profile to the runtime's format.
 *
 * Only the rules that apply to this host and to the container's capabilities are kept.
 */
#pragma once

#include "runtime/container/spec/spec.h"

/* `ret` is part of a new spec, and spec_done() frees it. Returns -EINVAL for an invalid profile. */
int seccomp_spec_make(const char *profile, const struct spec_strs *caps, struct spec_seccomp *ret,
		      struct err *e);
