/*
 * File and directory helpers for the daemon's own files.
 *
 * Never use these inside a container's root. There, every path must be resolved with openat2(); see
 * runtime/container/root/path.h.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include "base/buf.h"
#include "base/err.h"

/* Appends the rest of `fd` to `ret`. Returns 0, -EMSGSIZE if `ret` is full, or another -errno. */
int file_read_fd(int fd, struct buf *ret);
/* Like file_read_fd(), for a path relative to `dirfd`. */
int file_read_at(int dirfd, const char *path, struct buf *ret);
/* Writes all `n` bytes, retrying after short writes. Returns 0 or -errno. */
int file_write_fd(int fd, const void *p, size_t n);
/*
 * Like file_write_fd(), for data whose size a client controls. Fails with -ENOSPC before the disk
 * is full, to leave free space for other writers (LIMIT_BULK_SPARES).
 */
int file_write_bulk(int fd, const void *p, size_t n);
/*
 * Performs only the free-space check of file_write_bulk(), for callers that write by other means.
 */
int file_check_space(int fd, uint64_t n);
/*
 * Like file_write_bulk(), but writes blocks of zeros as holes. `fd` must be at the end of the file.
 */
int file_write_sparse(int fd, const void *p, size_t n);
/*
 * Replaces a file atomically: writes a temporary file beside it, syncs and renames that, and syncs
 * the directory. Readers see the old or the new contents, even after a power failure. Returns 0 or
 * -errno, and removes the temporary file on failure.
 */
int file_write_atomic(int dirfd, const char *path, const void *p, size_t n, mode_t mode);
/* Like file_write_atomic() without syncing, for files that need not survive a power failure. */
int file_write_unsynced(int dirfd, const char *path, const void *p, size_t n, mode_t mode);
/* Creates a directory and its parents. Existing directories keep their mode. */
int dir_make(const char *path, mode_t mode, struct err *e);
/*
 * Removes `path` recursively, at any depth. It never follows symlinks or enters another file
 * system. A missing path is not an error.
 */
int dir_remove(int dirfd, const char *path, struct err *e);
/*
 * Takes an exclusive flock() within `ms` milliseconds. Returns 0, -EWOULDBLOCK if the lock is still
 * held, or another -errno. Waiting is needed because a child of a killed daemon holds the daemon's
 * locks until it calls execve().
 */
int file_wait_lock(int fd, unsigned ms);
