/*
 * Bind mounts whose source is in another mount namespace. See mount_foreign.h.
 */
#include "runtime/container/root/mount_foreign.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/container/root/mount.h"
#include "runtime/container/root/path.h"

const char *mount_foreign_namespace(const struct spec_mount *m)
{
	size_t n = strlen(MOUNT_FOREIGN_OPTION);

	for (size_t i = 0; i < m->options.n; i++)
		if (strncmp(m->options.v[i], MOUNT_FOREIGN_OPTION, n) == 0)
			return m->options.v[i] + n;
	return NULL;
}

static int clone_in_root(const char *path)
{
	auto_close int root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
	auto_close int fd = root < 0 ? -errno : path_open(root, path, O_PATH, PATH_NO_LINKS);

	return fd < 0 ? fd : mount_clone_fd(fd, false);
}

int mount_foreign_clone(const char *namespace_path, const char *path, struct err *e)
{
	auto_close int own = open("/proc/self/ns/mnt", O_RDONLY | O_CLOEXEC);
	auto_close int root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
	auto_close int cwd = open(".", O_PATH | O_DIRECTORY | O_CLOEXEC);
	auto_close int other = open(namespace_path, O_RDONLY | O_CLOEXEC);
	auto_close int copy = -1;

	if (own < 0 || root < 0 || cwd < 0 || other < 0 || setns(other, CLONE_NEWNS) < 0)
		return err_sys(e, "cannot enter the mount namespace %s", namespace_path);
	copy = clone_in_root(path);
	/* setns() resets the root and the working directory. */
	if (setns(own, CLONE_NEWNS) < 0 || fchdir(root) < 0 || chroot(".") < 0 || fchdir(cwd) < 0)
		return err_sys(e, "cannot leave the mount namespace %s", namespace_path);
	if (copy < 0)
		return err_code(e, copy, "cannot mount %s of another container", path);
	return TAKE_FD(copy);
}
