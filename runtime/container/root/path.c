/*
 * Safe path resolution inside a container's root.
 *
 * Missing components are created one at a time, and the path is then resolved again from the root.
 * See path.h.
 */
#include "runtime/container/root/path.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/fs/resolve.h"
#include "base/mem.h"

#define TRIES 64 /* retries after EAGAIN, which a concurrent rename causes */
#define DEPTH 64 /* directories created plus symlinks followed in one call */
#define LINK_MAX_LEN 4095

int path_open(int root_fd, const char *path, int flags, unsigned int path_flags)
{
	struct open_how how = {
		.flags = (uint64_t)(flags | O_CLOEXEC),
		.resolve = RESOLVE_NO_MAGICLINKS |
			   (path_flags & PATH_BENEATH ? RESOLVE_BENEATH : RESOLVE_IN_ROOT),
	};

	if (path_flags & PATH_NO_LINKS)
		how.resolve |= RESOLVE_NO_SYMLINKS;
	for (int i = 0; i < TRIES; i++) {
		int fd = resolve_open(root_fd, *path ? path : "/", &how);

		if (fd >= 0)
			return fd;
		if (errno != EAGAIN && errno != EINTR)
			return -errno;
	}
	return -EAGAIN;
}

/* Returns the last component, or NULL if there is none. Stores its offset and its length. */
static const char *last_component(const char *path, size_t *ret_head, size_t *ret_n)
{
	size_t n = strlen(path);
	size_t start;

	/* Ignore trailing slashes and "." components. */
	while (n && (path[n - 1] == '/' || (path[n - 1] == '.' && (n == 1 || path[n - 2] == '/'))))
		n--;
	start = n;
	while (start && path[start - 1] != '/')
		start--;
	if (start == n)
		return NULL;
	*ret_head = start;
	*ret_n = n - start;
	return path + start;
}

static int make_dir(int root_fd, const char *path, unsigned int path_flags, int depth);

static int open_parent(int root_fd, const char *path, unsigned int path_flags, char *ret_name,
		       int depth)
{
	size_t head, n;
	const char *last = last_component(path, &head, &n);
	auto_free char *parent = NULL;

	if (!last || n > 255 || (n == 2 && memcmp(last, "..", 2) == 0))
		return -EINVAL;
	memcpy(ret_name, last, n);
	ret_name[n] = 0;
	parent = xstrndup(path, head);
	return make_dir(root_fd, parent, path_flags, depth + 1);
}

/*
 * Returns the path that the dangling symlink `name`, the last component of `path`, points to. The
 * caller resolves it inside the root like any other path, so a wrong result cannot escape.
 */
static char *follow_dangling(int parent, const char *path, const char *name)
{
	char target[LINK_MAX_LEN + 1];
	ssize_t n = readlinkat(parent, name, target, LINK_MAX_LEN);
	size_t head = 0, len;

	if (n <= 0)
		return NULL;
	target[n] = 0;
	if (target[0] == '/')
		return xstrdup(target);
	(void)last_component(path, &head, &len);
	return xasprintf("%.*s%s", (int)head, path, target);
}

static int make_dir(int root_fd, const char *path, unsigned int path_flags, int depth)
{
	char name[256];
	auto_close int parent = -1;
	auto_free char *instead = NULL;
	int fd = path_open(root_fd, path, O_PATH | O_DIRECTORY, path_flags);

	if (fd != -ENOENT)
		return fd;
	if (depth > DEPTH)
		return -ELOOP;
	parent = open_parent(root_fd, path, path_flags, name, depth);
	if (parent < 0)
		return parent;
	if (mkdirat(parent, name, 0755) < 0 && errno != EEXIST)
		return -errno;
	/* Resolve again from the root: the name may be a symlink, possibly a dangling one. */
	fd = path_open(root_fd, path, O_PATH | O_DIRECTORY, path_flags);
	if (fd != -ENOENT || (path_flags & PATH_NO_LINKS))
		return fd;
	instead = follow_dangling(parent, path, name);
	return instead ? make_dir(root_fd, instead, path_flags, depth + 1) : -ENOENT;
}

int path_make_dir(int root_fd, const char *path, unsigned int path_flags)
{
	return make_dir(root_fd, path, path_flags, 0);
}

int path_open_parent(int root_fd, const char *path, unsigned int path_flags, char *ret_name)
{
	return open_parent(root_fd, path, path_flags, ret_name, 0);
}

static int make_file(int root_fd, const char *path, unsigned int path_flags, int depth)
{
	char name[256];
	auto_close int parent = -1;
	auto_close int made = -1;
	auto_free char *instead = NULL;
	int fd = path_open(root_fd, path, O_PATH, path_flags);

	if (fd != -ENOENT)
		return fd;
	if (depth > DEPTH)
		return -ELOOP;
	parent = open_parent(root_fd, path, path_flags, name, depth);
	if (parent < 0)
		return parent;
	made = openat(parent, name, O_CREAT | O_EXCL | O_WRONLY | O_NOFOLLOW | O_CLOEXEC, 0644);
	if (made < 0 && errno != EEXIST)
		return -errno;
	fd = path_open(root_fd, path, O_PATH, path_flags);
	if (fd != -ENOENT || (path_flags & PATH_NO_LINKS))
		return fd;
	instead = follow_dangling(parent, path, name);
	return instead ? make_file(root_fd, instead, path_flags, depth + 1) : -ENOENT;
}

int path_make_file(int root_fd, const char *path, unsigned int path_flags)
{
	return make_file(root_fd, path, path_flags, 0);
}
