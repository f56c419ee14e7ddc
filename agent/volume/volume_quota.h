/*
 * The option "size" of local volumes.
 *
 * As in Docker, the limit is a project quota, which XFS and ext4 enforce if they are mounted with
 * prjquota. The volume's directory gets a project ID that everything created in it inherits. These
 * functions block.
 */
#pragma once

#include <stdint.h>

#include "base/err.h"

/*
 * Limits the directory to `bytes`. The call is idempotent, and files that are already in the
 * directory do not count. Returns -EINVAL if the file system enforces no project quotas.
 */
int volume_quota_set(const char *dir, uint64_t bytes, struct err *e);
