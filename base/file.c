/*
 * File and directory helpers. See file.h.
 */
#include "base/file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file_guard.h"
#include "base/id.h"
#include "base/limits/daemon.h"

#define FILE_READ_FIRST (8u << 10) /* bytes; a buffer then doubles as needed */
#define FILE_READ_LEAST 512        /* free bytes below which it grows before a read */
#define DIR_REMOVE_DEPTH 64        /* directories open at once during a removal */

static void (*_Atomic file_guard)(void);

void file_guard_set(void (*guard)(void))
{
	file_guard = guard;
}

void file_guard_run(void)
{
	void (*guard)(void) = file_guard;

	if (guard)
		guard();
}

int file_read_fd(int fd, struct buf *ret)
{
	for (;;) {
		size_t space = ret->max - ret->len;
		ssize_t n;
		char probe;

		if (space == 0) { /* the buffer is full, so only EOF may follow */
			n = read(fd, &probe, 1);
			if (n == 0)
				return 0;
			if (n > 0)
				return -EMSGSIZE;
		} else {
			if (ret->cap - ret->len <= FILE_READ_LEAST &&
			    buf_reserve(ret, MIN_OF(space, (size_t)FILE_READ_FIRST)) < 0)
				return -EMSGSIZE;
			n = read(fd, ret->p + ret->len, MIN_OF(space, ret->cap - ret->len - 1));
		}
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return -errno;
		if (n == 0)
			break;
		ret->len += (size_t)n;
		ret->p[ret->len] = '\0';
	}
	if (ret->p)
		ret->p[ret->len] = '\0';
	return 0;
}

int file_read_at(int dirfd, const char *path, struct buf *ret)
{
	auto_close int fd = openat(dirfd, path, O_RDONLY | O_CLOEXEC | O_NOCTTY);

	if (fd < 0)
		return -errno;
	return file_read_fd(fd, ret);
}

int file_write_fd(int fd, const void *p, size_t n)
{
	const char *at = p;

	while (n > 0) {
		ssize_t done = write(fd, at, n);

		if (done < 0 && errno == EINTR)
			continue;
		if (done < 0)
			return -errno;
		at += done;
		n -= (size_t)done;
	}
	return 0;
}

int file_check_space(int fd, uint64_t n)
{
	struct statvfs disk;
	uint64_t reserve;

	if (fstatvfs(fd, &disk) < 0)
		return -errno;
	reserve = MIN_OF((uint64_t)disk.f_blocks * disk.f_frsize / LIMIT_BULK_PART,
			 (uint64_t)LIMIT_BULK_SPARES);
	if (reserve && (uint64_t)disk.f_bavail * disk.f_frsize < reserve + n)
		return -ENOSPC;
	return 0;
}

int file_write_bulk(int fd, const void *p, size_t n)
{
	int rc = file_check_space(fd, n);

	return rc < 0 ? rc : file_write_fd(fd, p, n);
}

/* Returns the length of the leading run of all-zero blocks, or of other blocks if !zeros. */
static size_t run_of(const char *p, size_t n, bool zeros)
{
	static const char empty[4096];
	size_t at = 0;

	while (at < n) {
		size_t block = MIN_OF(n - at, sizeof empty);

		if ((memcmp(p + at, empty, block) == 0) != zeros)
			break;
		at += block;
	}
	return at;
}

static int hole_add(int fd, size_t n)
{
	off_t end = lseek(fd, (off_t)n, SEEK_CUR);

	return end < 0 || ftruncate(fd, end) < 0 ? -errno : 0;
}

int file_write_sparse(int fd, const void *p, size_t n)
{
	for (const char *at = p; n > 0;) {
		size_t hole = run_of(at, n, true), run = hole ? hole : run_of(at, n, false);
		int rc = hole ? hole_add(fd, hole) : file_write_bulk(fd, at, run);

		if (rc < 0)
			return rc;
		at += run;
		n -= run;
	}
	return 0;
}

static int dir_sync_parent(int dirfd, const char *path)
{
	auto_free char *copy = xstrdup(path);
	char *slash = strrchr(copy, '/');
	auto_close int fd = -1;

	if (slash)
		slash[slash == copy] = '\0';
	fd = openat(dirfd, slash ? copy : ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	return fsync(fd) < 0 ? -errno : 0;
}

static int file_replace(int dirfd, const char *path, const void *p, size_t n, mode_t mode,
			bool durable)
{
	auto_free char *tmp = xasprintf("%s.%016lx.tmp", path, (unsigned long)random_u64());
	auto_close int fd = openat(dirfd, tmp, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
	int rc;

	if (fd < 0)
		return -errno;
	rc = file_write_fd(fd, p, n);
	if (rc == 0 && durable && fsync(fd) < 0)
		rc = -errno;
	if (rc == 0 && renameat(dirfd, tmp, dirfd, path) < 0)
		rc = -errno;
	if (rc < 0) {
		(void)unlinkat(dirfd, tmp, 0);
		return rc;
	}
	return durable ? dir_sync_parent(dirfd, path) : 0;
}

int file_write_atomic(int dirfd, const char *path, const void *p, size_t n, mode_t mode)
{
	file_guard_run();
	return file_replace(dirfd, path, p, n, mode, true);
}

int file_write_unsynced(int dirfd, const char *path, const void *p, size_t n, mode_t mode)
{
	return file_replace(dirfd, path, p, n, mode, false);
}

int dir_make(const char *path, mode_t mode, struct err *e)
{
	auto_free char *copy = xstrdup(path);
	struct stat st;

	/* The parents usually exist. */
	if (mkdir(path, mode) == 0 ||
	    (errno == EEXIST && stat(path, &st) == 0 && S_ISDIR(st.st_mode)))
		return 0;
	for (char *s = copy + (*copy == '/');; s++) {
		char c = *s;

		if (c != '/' && c != '\0')
			continue;
		*s = '\0';
		if (*copy && mkdir(copy, mode) < 0 && errno != EEXIST)
			return err_sys(e, "cannot create directory %s", copy);
		*s = c;
		if (c == '\0')
			break;
	}
	if (stat(path, &st) < 0)
		return err_sys(e, "cannot stat directory %s", path);
	if (!S_ISDIR(st.st_mode))
		return err_set(e, -ENOTDIR, "%s is not a directory", path);
	return 0;
}

/*
 * The state of a recursive removal. Subtrees that are too deep are renamed into `top` and removed
 * in a later pass.
 */
struct removal {
	int top;
	dev_t dev;
	bool moved;
};

static int dir_empty(struct removal *r, int fd, int depth);

static int dir_remove_subdir(struct removal *r, int dirfd, const char *name, int depth)
{
	char moved[32];
	struct statx st;
	int rc, fd;

	if (statx(dirfd, name, AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT, STATX_TYPE, &st) < 0)
		return -errno;
	if (!S_ISDIR(st.stx_mode))
		return -EPERM;
	/* A bind mount may be on the same device. */
	if (makedev(st.stx_dev_major, st.stx_dev_minor) != r->dev ||
	    st.stx_attributes & STATX_ATTR_MOUNT_ROOT)
		return -EXDEV;
	if (depth >= DIR_REMOVE_DEPTH) {
		(void)snprintf(moved, sizeof moved, ".removed-%016llx",
			       (unsigned long long)random_u64());
		r->moved = true;
		return renameat(dirfd, name, r->top, moved) < 0 ? -errno : 0;
	}
	fd = openat(dirfd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	rc = dir_empty(r, fd, depth + 1);
	if (rc < 0)
		return rc;
	return unlinkat(dirfd, name, AT_REMOVEDIR) < 0 && errno != ENOENT ? -errno : 0;
}

static int dir_remove_one(struct removal *r, int dirfd, const char *name, int depth)
{
	int rc;

	if (unlinkat(dirfd, name, 0) == 0 || errno == ENOENT)
		return 0;
	if (errno != EISDIR && errno != EPERM)
		return -errno;
	rc = dir_remove_subdir(r, dirfd, name, depth);
	return rc == -ENOENT ? 0 : rc;
}

/* Takes ownership of `fd`. */
static int dir_empty(struct removal *r, int fd, int depth)
{
	DIR *dir = fdopendir(fd);
	int rc = 0;

	if (!dir) {
		rc = -errno;
		close(fd);
		return rc;
	}
	for (struct dirent *d; rc == 0 && (d = readdir(dir));)
		if (strcmp(d->d_name, ".") != 0 && strcmp(d->d_name, "..") != 0)
			rc = dir_remove_one(r, fd, d->d_name, depth);
	closedir(dir);
	return rc;
}

static int dir_remove_all(int dirfd, const char *path)
{
	auto_close int top = -1;
	struct removal r;
	struct stat st;
	int rc, fd;

	if (unlinkat(dirfd, path, 0) == 0 || errno == ENOENT)
		return 0;
	if (errno != EISDIR && errno != EPERM)
		return -errno;
	top = openat(dirfd, path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (top < 0)
		return errno == ENOENT ? 0 : -errno;
	if (fstat(top, &st) < 0)
		return -errno;
	r = (struct removal){.top = top, .dev = st.st_dev};
	do {
		r.moved = false;
		fd = openat(top, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
		rc = fd < 0 ? -errno : dir_empty(&r, fd, 0);
	} while (rc == 0 && r.moved);
	if (rc < 0)
		return rc;
	return unlinkat(dirfd, path, AT_REMOVEDIR) < 0 && errno != ENOENT ? -errno : 0;
}

int dir_remove(int dirfd, const char *path, struct err *e)
{
	int rc;

	file_guard_run();
	rc = dir_remove_all(dirfd, path);
	return rc < 0 ? err_code(e, rc, "cannot remove %s", path) : 0;
}

#define LOCK_POLL_MS 20

int file_wait_lock(int fd, unsigned ms)
{
	uint64_t end = clock_mono_ms() + ms;

	while (flock(fd, LOCK_EX | LOCK_NB) < 0) {
		if (errno != EWOULDBLOCK || clock_mono_ms() >= end)
			return -errno;
		(void)poll(NULL, 0, LOCK_POLL_MS);
	}
	return 0;
}
