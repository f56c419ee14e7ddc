/*
 * A small tmpfs on the host.
 *
 * It holds data that must never reach a disk, such as secrets. The engine calls these functions on
 * its thread pool.
 */
#pragma once

#include <stddef.h>

#include "base/err.h"

/*
 * Creates `dir` and mounts a tmpfs on it with space for `bytes` in `files` files. Only root can
 * access it. On Linux 6.4 and later it is never swapped.
 */
int memory_mount(const char *dir, size_t bytes, size_t files, struct err *e);
/* Unmounts everything on `dir`, including mounts left by a crash. Succeeds if there are none. */
int memory_unmount(const char *dir, struct err *e);
