/*
 * Starting a shim as a detached process.
 *
 * A shim must not be the daemon's child, so an intermediate process starts it and exits at once.
 * Both share the daemon's memory until the shim is executed, so neither copies page tables, and the
 * shim does not have to fork.
 */
#pragma once

#include "base/err.h"

/*
 * Executes the shim `binary_fd` as an orphan in a new session, with the arguments of shim_main().
 * `target` may be -1. The caller keeps all descriptors, which must be close-on-exec. Thread-safe.
 */
int shim_detach(int binary_fd, const char *dir, int channel, int lock, int target, struct err *e);
