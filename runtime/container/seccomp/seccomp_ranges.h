/*
 * Shortening a seccomp filter.
 *
 * libseccomp emits one comparison for each system call of each architecture, and the kernel
 * compiles all of them whenever a process installs the filter. Neighbouring numbers mostly share a
 * decision, so a search over ranges of numbers makes the same decisions with a fifth of the
 * instructions.
 */
#pragma once

#include "base/buf.h"

/*
 * Replaces the struct sock_filter array in `program` with a shorter one that returns the same
 * result for every input. Leaves it unchanged if there is none, or if it does anything other than
 * comparing the architecture and the number with constants before it loads an argument.
 */
void seccomp_ranges_shorten(struct buf *program);
