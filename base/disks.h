/*
 * Telling whether the disk of a path is mounted.
 *
 * Until its disk is mounted, a path leads to the directory under the mount point, which is empty or
 * holds an old copy. Two kinds of evidence reveal that: an entry of /etc/fstab that is not mounted,
 * and a *marker*, which is a file that disk_mark() has left in the directory under the mount point.
 * A marker is visible only while the disk is missing, however that disk is mounted.
 *
 * These functions block on the file systems that the path crosses.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"

#define DISK_MARKER ".shoal-mount-point"

/* Returns the mount points of /etc/fstab for disk_check(). The caller frees the result. */
char *fstab_read(void);
/* Returns whether `path` is one of those mount points. It does not block. */
bool fstab_has(const char *fstab, const char *path);
/*
 * Returns -EAGAIN if a disk at or above the absolute `path` is not mounted, and otherwise 0. It
 * follows symbolic links, even those whose target is missing. It opens no descriptor. It triggers
 * an automount of /etc/fstab, but after a failure not again for LIMIT_AUTOMOUNT_PAUSE_MS.
 */
int disk_check(const char *fstab, const char *path, struct err *e);
/* Like disk_check(), for `dir` and for each of the `n` relative paths below it. */
int disk_check_below(const char *fstab, const char *dir, const char *const *paths, size_t n,
		     struct err *e);
/*
 * Leaves a marker under each mount point at or above `path`, which must be one of the daemon's own
 * directories. Failures are ignored, because /etc/fstab still applies.
 */
void disk_mark(const char *path);
