/*
 * Measuring a directory that a container may be modifying.
 */
#pragma once

#include <stdint.h>

#include "base/err.h"

/*
 * Adds the sizes of the files under `name` to `*ret`, in bytes. A file with several hard links
 * is counted once. A missing directory is empty.
 */
int dir_usage(int dirfd, const char *name, int64_t *ret, struct err *e);
