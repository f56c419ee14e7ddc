/*
 * The tasks that extract build contexts and the archives of ADD in shoal-unpack.
 *
 * The destination directory is the root for all members, so no name or link leads out of it.
 */
#pragma once

#include "runtime/image/unpack/task.h"

/* The parameters of both extractions: the owner of all files, or -1 for the archive's owners. */
struct extract_owner {
	int64_t uid, gid;
};

/* Reports the path of each member. */
extern const struct unpack_task extract_context_task;
extern const struct unpack_task extract_add_task;
/* Reads only the first header. Fails with -EBADMSG if there is none. */
extern const struct unpack_task extract_probe_task;
