/*
 * Confining the programs that parse untrusted input for the daemon.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include "base/err.h"

/*
 * Drops all privileges, limits the address space (unless 0) and the CPU time, and denies every
 * system call except those that read descriptor 0, write descriptor 1, manage memory or exit.
 * Returns 0, or -errno, after which the caller must exit.
 */
int seccomp_confine(size_t memory_bytes, unsigned cpu_seconds);

struct confine_unpacker {
	int parent_pipe; /* the kernel kills the process when this pipe's writer closes it */
	int root;        /* becomes the root directory; -1 for one without files */
	bool files;      /* it may create, change and remove files, but opens no existing one */
	bool all_xattrs; /* it keeps CAP_SYS_ADMIN, which the filter leaves only for attributes */
	uid_t uid;       /* the IDs with which it creates files */
	gid_t gid;
};
/*
 * Confines shoal-unpack, as runtime/image/unpack/README.md describes. Of the caller's descriptors,
 * only `root` and the socket 0 remain usable. After an error the caller must exit.
 */
int seccomp_confine_unpacker(const struct confine_unpacker *c, struct err *e);
