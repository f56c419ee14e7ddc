/*
 * Populating /dev.
 *
 * This file creates the default devices and symlinks and those in linux.devices. A new tmpfs is
 * normally populated before it is attached. Any other /dev is opened without following symlinks
 * (CVE-2026-41579, CVE-2026-47766).
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/container/root/mount.h"
#include "runtime/container/root/path.h"
#include "runtime/container/root/rootfs.h"

const struct rootfs_device rootfs_default_devices[ROOTFS_DEFAULT_DEVICES] = {
	{"null", 1, 3},   {"zero", 1, 5},    {"full", 1, 7},
	{"random", 1, 8}, {"urandom", 1, 9}, {"tty", 5, 0},
};

static const struct {
	const char *name, *target;
} links[] = {
	{"fd", "/proc/self/fd"},       {"stdin", "/proc/self/fd/0"}, {"stdout", "/proc/self/fd/1"},
	{"stderr", "/proc/self/fd/2"}, {"ptmx", "pts/ptmx"},
};

/*
 * Creates a device node, or keeps an existing one of the same type and number. The caller clears
 * the umask.
 */
static int make_node(int dir, const char *name, mode_t mode, dev_t dev, uid_t uid, gid_t gid,
		     struct err *e)
{
	struct stat st;

	if (mknodat(dir, name, mode, dev) < 0) {
		if (errno != EEXIST)
			return err_sys(e, "cannot create the device %s", name);
		if (fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
			return err_sys(e, "cannot stat the device %s", name);
		if ((st.st_mode & S_IFMT) != (mode & S_IFMT) || st.st_rdev != dev)
			return err_set(
				e, -EEXIST,
				"cannot create the device %s: a different file already exists",
				name);
		return 0;
	}
	if ((uid || gid) && fchownat(dir, name, uid, gid, AT_SYMLINK_NOFOLLOW) < 0)
		return err_sys(e, "cannot set the owner of the device %s", name);
	return 0;
}

/* Bind-mounts the host's device on an empty file, because a user namespace may not use mknod. */
static int bind_device(int source, int dir, const char *name, struct err *e)
{
	auto_close int target = -1;
	int rc;

	/* Unlike O_CREAT, mknodat() does not open an existing file, which could be anything. */
	if (mknodat(dir, name, S_IFREG | 0666, 0) < 0 && errno != EEXIST)
		return err_sys(e, "cannot create the device %s", name);
	target = openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
	if (target < 0)
		return err_sys(e, "cannot create the device %s", name);
	rc = mount_attach(source, target);
	return rc < 0 ? err_code(e, rc, "cannot mount the device %s", name) : 0;
}

int rootfs_fill_dev(struct rootfs *r, int dev, struct err *e)
{
	mode_t old = umask(0);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < ROOTFS_DEFAULT_DEVICES; i++) {
		const struct rootfs_device *d = &rootfs_default_devices[i];

		/* Keep whatever the image has under this name. */
		if (r->dev < 0 && !r->own_userns &&
		    faccessat(dev, d->name, F_OK, AT_SYMLINK_NOFOLLOW) == 0)
			continue;
		rc = r->own_userns ? bind_device(r->devices[i], dev, d->name, e)
				   : make_node(dev, d->name, S_IFCHR | 0666,
					       makedev(d->major, d->minor), 0, 0, e);
	}
	umask(old);
	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(links); i++)
		if (symlinkat(links[i].target, dev, links[i].name) < 0 && errno != EEXIST)
			rc = err_sys(e, "cannot create /dev/%s", links[i].name);
	return rc;
}

bool rootfs_dev_is_bind(const struct rootfs *r)
{
	for (size_t i = 0; i < r->spec->mounts.n; i++)
		if (rootfs_is_bind(&r->spec->mounts.v[i]) &&
		    strcmp(r->spec->mounts.v[i].destination, "/dev") == 0)
			return true;
	return false;
}

/*
 * Adds the missing devices to the image's own /dev when no tmpfs is mounted there. Does nothing if
 * it is read-only or a symlink.
 */
int rootfs_fill_image_dev(struct rootfs *r, struct err *e)
{
	auto_close int dev = -1;
	int rc;

	if (rootfs_dev_is_bind(r))
		return 0;
	dev = path_make_dir(r->root, "/dev", PATH_NO_LINKS);
	if (dev == -ELOOP || dev == -EROFS)
		return 0;
	if (dev < 0)
		return err_code(e, dev, "cannot open /dev inside the root");
	rc = rootfs_fill_dev(r, dev, e);
	if (rc != -EROFS)
		return rc;
	if (e)
		*e = ERR_INIT;
	return 0;
}

static int rootfs_make_device(struct rootfs *r, size_t i, struct err *e)
{
	const struct spec_device *d = &r->spec->linux_.devices.v[i];
	mode_t type = d->type[0] == 'b' ? S_IFBLK : d->type[0] == 'p' ? S_IFIFO : S_IFCHR;
	mode_t mode = d->file_mode == SPEC_UNSET ? 0666 : (mode_t)(d->file_mode & 07777);
	dev_t dev = type == S_IFIFO ? 0
				    : makedev((unsigned int)MAX_OF(d->major, 0),
					      (unsigned int)MAX_OF(d->minor, 0));
	char name[256];
	auto_close int dir = path_open_parent(r->root, d->path, PATH_NO_LINKS, name);
	mode_t old;
	int rc;

	if (dir < 0)
		return err_code(e, dir, "cannot open the parent directory of the device %s",
				d->path);
	if (r->own_userns && type != S_IFIFO)
		return bind_device(r->devices[ROOTFS_DEFAULT_DEVICES + i], dir, name, e);
	old = umask(0);
	rc = make_node(dir, name, type | mode, dev, d->uid == SPEC_UNSET ? 0 : (uid_t)d->uid,
		       d->gid == SPEC_UNSET ? 0 : (gid_t)d->gid, e);
	umask(old);
	return rc;
}

int rootfs_make_devices(struct rootfs *r, struct err *e)
{
	bool bound = rootfs_dev_is_bind(r);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < r->spec->linux_.devices.n; i++) {
		const char *path = r->spec->linux_.devices.v[i].path;

		/* As in runc, /dev/ptmx is reserved for the symlink to the container's devpts. */
		if (strcmp(path, "/dev/ptmx") != 0 && !(bound && strncmp(path, "/dev/", 5) == 0))
			rc = rootfs_make_device(r, i, e);
	}
	return rc;
}
