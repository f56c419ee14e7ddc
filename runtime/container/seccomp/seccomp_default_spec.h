/*
 * Docker's default seccomp policy as linux.seccomp, for runtimes that compile it themselves.
 */
#pragma once

#include "runtime/container/spec/spec.h"

/* Fills the empty `ret` with the policy for the capability mask `caps`. spec_done() frees it. */
void seccomp_default_spec(uint64_t caps, struct spec_seccomp *ret);
