/*
 * Detecting whether a local volume was written to since it was filled from an image.
 *
 * A volume's *baseline* is a file beside its _data, with a checksum of the names, inodes, sizes and
 * modification times of its files. Owners, modes, sockets and FIFOs are left out, because
 * entrypoints set those up at every start. Only a volume that matches its baseline is unchanged, so
 * any other volume, such as a restored or imported one, counts as written. These functions block.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

enum volume_content { VOLUME_MISSING, VOLUME_UNCHANGED, VOLUME_WRITTEN };

/* Returns false if the volume is known to be written. The event loop may call this one. */
bool volume_has_baseline(const char *dir);
/* Makes the files of the volume in `dir` durable, and records them as its baseline. */
int volume_baseline_set(const char *dir, struct err *e);
/* Removes the baseline, so that the volume counts as written from now on. */
int volume_baseline_remove(const char *dir, struct err *e);
/*
 * Returns an enum volume_content or -errno, and removes a baseline that no longer matches. If
 * `since_ns` is not 0, a volume without a baseline gets one unless a file has changed after that
 * wall-clock time. Adds the number of files that it has read to `*files`, which may be NULL.
 */
int volume_content_check(const char *dir, int64_t since_ns, uint64_t *files, struct err *e);
