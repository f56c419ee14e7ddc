/*
 * The steps that the jails of servers and of tools share, in the order of their use.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/buf.h"
#include "base/err.h"

#define JAIL_MOUNTS 32 /* rsync needs up to 9, and one for each of a slot's 16 volumes */
#define EXIT_NOT_RUN 127

struct jail_mount {
	int fd;
	const char *target;
};

/* Starts a session without core dumps, in new mount and IPC namespaces and those given. */
int jail_enter(int namespaces, struct err *e);
/* Returns a detached mount of `path` with nosuid and the MOUNT_ATTR_* flags `attrs`, or -errno. */
int jail_source_open(const char *path, uint64_t attrs, bool recursive, struct err *e);
/* Changes to a root that has only the mounts, and closes their descriptors. */
int jail_pivot(const struct jail_mount *mounts, size_t n, struct err *e);
/* Makes that root read-only. */
int jail_seal(struct err *e);
/* Changes to the user and group `uid`, without any capability. */
int jail_user(uid_t uid, struct err *e);
/* Applies the default seccomp filter of a container that has no capabilities. It is compiled into
 * `code` if that is empty. */
int jail_calls(struct buf *code, struct err *e);
