/*
 * The task that lists an image archive's members in shoal-unpack. archive.c is the daemon's side.
 */
#pragma once

#include "runtime/image/unpack/task.h"

/*
 * Reports each file and link, with its enum tar_type and the offset of its content. If the content
 * reaches beyond the current block, the next block must begin after it.
 */
extern const struct unpack_task archive_list_task;
