/*
 * Opening untrusted paths below a directory, and listing directories. See below.h.
 */
#include "base/fs/below.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/fs/resolve.h"
#include "base/str.h"

#define DIRENT_BYTES (32u << 10)

static int open_confined(int root, const char *path, int flags, uint64_t resolve)
{
	struct open_how how = {
		.flags = (unsigned)(flags | O_CLOEXEC),
		.resolve = RESOLVE_BENEATH | RESOLVE_NO_MAGICLINKS | resolve,
	};
	int fd;

	do /* EAGAIN: a rename elsewhere in the file system raced with ".." checks */
		fd = resolve_open(root, *path ? path : ".", &how);
	while (fd < 0 && (errno == EINTR || (errno == EAGAIN && !(flags & O_NONBLOCK))));
	return fd < 0 ? -errno : fd;
}

int open_below(int root, const char *path, int flags)
{
	return open_confined(root, path, flags | O_NOFOLLOW, RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV);
}

int open_below_mounts(int root, const char *path, int flags)
{
	return open_confined(root, path, flags, RESOLVE_NO_SYMLINKS);
}

int open_below_links(int root, const char *path, int flags)
{
	return open_confined(root, path, flags, RESOLVE_NO_XDEV);
}

size_t path_parent_len(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash ? (size_t)(slash - path) : 0;
}

const char *path_last_name(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash ? slash + 1 : path;
}

bool parent_dir_is(const struct parent_dir *p, const char *path, size_t n)
{
	return p->path && strncmp(p->path, path, n) == 0 && !p->path[n];
}

int parent_dir_open(struct parent_dir *p, const char *path, size_t n)
{
	auto_free char *dir = NULL;
	int fd;

	if (parent_dir_is(p, path, n))
		return 0;
	dir = xstrndup(path, n);
	fd = p->open(p->root, dir, p->flags | O_DIRECTORY);
	if (fd < 0)
		return fd;
	parent_dir_close(p);
	p->fd = fd;
	p->path = TAKE_PTR(dir);
	return 0;
}

void parent_dir_close(struct parent_dir *p)
{
	if (p->path)
		close(TAKE_FD(p->fd));
	free(TAKE_PTR(p->path));
}

int dir_names_read(int dir, size_t max_bytes, struct dir_names *ret)
{
	auto_free char *block = xmalloc(DIRENT_BYTES);
	auto_close int reopened = -1;
	size_t count = 0;
	ssize_t n;

	*ret = (struct dir_names){.text = BUF_INIT(max_bytes)};
	if (lseek(dir, 0, SEEK_SET) < 0) /* an O_PATH descriptor cannot be read */
		dir = reopened = openat(dir, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (dir < 0)
		return -errno;
	while ((n = getdents64(dir, block, DIRENT_BYTES)) > 0) {
		for (ssize_t at = 0; at < n;) {
			const struct dirent64 *d = (const struct dirent64 *)(block + at);

			at += d->d_reclen;
			if (strcmp(d->d_name, ".") == 0 || strcmp(d->d_name, "..") == 0)
				continue;
			if (buf_add(&ret->text, d->d_name, strlen(d->d_name) + 1) < 0)
				return -EMSGSIZE;
			count++;
		}
	}
	if (n < 0 && errno != ENOENT)
		return -errno;
	ret->v = xcalloc(count + 1, sizeof *ret->v);
	for (char *name = ret->text.p; ret->n < count; name += strlen(name) + 1)
		ret->v[ret->n++] = name;
	qsort(ret->v, ret->n, sizeof *ret->v, str_order);
	return 0;
}

void dir_names_done(struct dir_names *names)
{
	buf_done(&names->text);
	free(names->v);
	*names = (struct dir_names){0};
}
