/*
 * The task that extracts and verifies a volume's archive in shoal-unpack. volume_import.c is the
 * daemon's side.
 */
#pragma once

#include "runtime/image/unpack/task.h"

/* If the archive has labels, it reports their JSON as a name. */
extern const struct unpack_task volume_extract_task;
