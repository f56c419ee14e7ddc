/*
 * Bounded calls on file systems that users name.
 *
 * A system call on a mount whose server is gone can block for good, and no signal ends it. Such a
 * call therefore runs on a thread of its own, which the caller abandons after a timeout.
 *
 * Each file system has a share of LIMIT_MOUNT_CALLS threads, and further calls wait for their turn.
 * They fail at once if all calls in the share are abandoned, or one on the same path is. A dead
 * mount thus delays only its first callers, and takes nothing from other mounts.
 *
 * These functions are thread-safe and block, so they belong in a JOB_MOUNT.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

#define MOUNT_CALL_ARGS 3

struct mount_request {
	const char *path;
	/*
	 * If NULL, the path is looked up first, and the call counts towards the file system that it
	 * leads to. Otherwise this names the share, for a call that mounts or unmounts the path.
	 */
	const char *share;
	/*
	 * The call, or NULL. It gets copies of `args`, and must use nothing else, because it may
	 * outlive the caller. Unless `opens` is set, it cannot use the process's descriptors.
	 */
	int (*run)(char *const *args, struct err *e);
	const char *args[MOUNT_CALL_ARGS];
	bool opens;         /* run() returns a descriptor, which is closed if it comes too late */
	int64_t timeout_ms; /* of each step; 0 means mount_call_ms() */
};

/*
 * Returns the result of run(), or -EAGAIN if the file system does not respond. Without a `share`,
 * it also returns -EAGAIN if the path is on a disk of /etc/fstab that is not mounted.
 */
int mount_call(const struct mount_request *request, struct err *e);
/* Returns 0 if the file system of `path` is mounted and responds, even with an error, or -EAGAIN.
 */
int mount_probe(const char *path, struct err *e);

/* Returns the time that a file system has for one operation, in milliseconds. */
int64_t mount_call_ms(void);
/* Shortens all timeouts to LIMIT_MOUNT_HURRY_MS, or restores them. It does not block. */
void mount_calls_hurry(bool hurry);
