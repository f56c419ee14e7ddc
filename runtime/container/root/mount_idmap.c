/*
 * ID-mapped layers and devices. See mount_idmap.h.
 */
#include "runtime/container/root/mount_idmap.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <sched.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/container/root/mount.h"
#include "runtime/container/userns.h"

int mount_idmap_open(struct mount_idmap *m, const struct spec_linux *l, struct err *e)
{
	if (m->userns < 0)
		m->userns = userns_create(&l->uid_maps, &l->gid_maps, e);
	m->uid = (uid_t)userns_host_id(&l->uid_maps, 0);
	m->gid = (gid_t)userns_host_id(&l->gid_maps, 0);
	return MIN_OF(m->userns, 0);
}

void mount_idmap_done(struct mount_idmap *m)
{
	fd_close_at(&m->userns);
}

/* Calls `run` in a copy of the mount namespace, from which no mount propagates. */
static int in_temporary_namespace(int (*run)(const void *arg, int *ret, struct err *e),
				  const void *arg, int *ret, struct err *e)
{
	auto_close int own = open("/proc/thread-self/ns/mnt", O_RDONLY | O_CLOEXEC);
	auto_close int root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
	auto_close int cwd = open(".", O_PATH | O_DIRECTORY | O_CLOEXEC);
	int rc;

	if (own < 0 || root < 0 || cwd < 0 || unshare(CLONE_NEWNS) < 0)
		return err_sys(e, "cannot create a mount namespace");
	if (mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) < 0)
		rc = err_sys(e, "cannot make the mount namespace private");
	else
		rc = run(arg, ret, e);
	/* setns() resets the root and the working directory. */
	if (setns(own, CLONE_NEWNS) < 0 || fchdir(root) < 0 || chroot(".") < 0 || fchdir(cwd) < 0)
		return err_sys(e, "cannot leave a temporary mount namespace");
	return rc;
}

/* ---- Layers ---- */

/* Covers a directory with an ID-mapped mount of itself. */
static int idmap_cover(const char *dir, int userns, struct err *e)
{
	auto_close int at = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	auto_close int copy = at < 0 ? -errno : mount_clone_fd(at, false);
	int rc = copy < 0 ? copy : mount_set_idmap(copy, userns, false);

	if (rc == 0)
		rc = mount_attach(copy, at);
	return rc < 0 ? err_code(e, rc, "cannot create an ID-mapped mount of %s", dir) : 0;
}

/* Shortens `dir` until `path` is below it. It becomes empty if they share only the root. */
static void ancestor_narrow(char *dir, const char *path)
{
	size_t end = 0;

	for (size_t i = 0; path[i]; i++) {
		if (path[i] == '/' && (dir[i] == '/' || !dir[i]))
			end = i;
		if (dir[i] != path[i])
			break;
	}
	dir[end] = '\0';
}

static bool is_on_same_mount(int dir, const char *below)
{
	struct open_how how = {.flags = O_PATH | O_CLOEXEC,
			       .resolve = RESOLVE_BENEATH | RESOLVE_NO_XDEV};
	auto_close int fd = (int)syscall(SYS_openat2, dir, below, &how, sizeof how);

	return fd >= 0;
}

/* Returns a directory whose own mount holds all layers, or NULL. The caller frees it. */
static char *layers_ancestor(const struct mount_layers *o)
{
	auto_free char *dir = xstrdup(o->lower.v[0]);
	auto_close int fd = -1;

	for (size_t i = 0; i < o->lower.n; i++)
		ancestor_narrow(dir, o->lower.v[i]);
	if (o->upper) {
		ancestor_narrow(dir, o->upper);
		ancestor_narrow(dir, o->work);
	}
	fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	for (size_t i = 0; i < o->lower.n; i++)
		if (!is_on_same_mount(fd, o->lower.v[i] + strlen(dir) + 1))
			return NULL;
	return !o->upper || is_on_same_mount(fd, o->upper + strlen(dir) + 1) ? TAKE_PTR(dir) : NULL;
}

/* One mount covers any number of layers, unless parts of the data root are on other mounts. */
static int layers_cover(const struct mount_layers *o, struct err *e)
{
	auto_free char *dir = layers_ancestor(o);
	int rc = 0;

	if (dir)
		return idmap_cover(dir, o->idmap->userns, e);
	for (size_t i = 0; rc == 0 && i < o->lower.n; i++)
		rc = idmap_cover(o->lower.v[i], o->idmap->userns, e);
	if (rc < 0 || !o->upper)
		return rc;
	dir = xstrdup(o->upper); /* it must be on one mount with the work directory */
	ancestor_narrow(dir, o->work);
	return idmap_cover(dir, o->idmap->userns, e);
}

static int idmap_overlay_mount(const void *arg, int *ret, struct err *e)
{
	const struct mount_layers *o = arg;
	int rc = layers_cover(o, e);

	if (rc < 0)
		return rc;
	/* Older kernels mount on the working directory's path, which may be covered now. */
	if (chdir(o->lower.v[0]) < 0)
		return err_sys(e, "cannot enter %s", o->lower.v[0]);
	/* The overlay keeps these credentials for its copy-ups and whiteouts. */
	rc = userns_set_fs_ids(o->idmap->uid, o->idmap->gid, e);
	*ret = rc < 0 ? rc : mount_overlay(o, e);
	userns_reset_fs_ids();
	return MIN_OF(*ret, 0);
}

int mount_idmap_overlay(const struct mount_layers *o, struct err *e)
{
	auto_close int fd = -1;
	int rc = in_temporary_namespace(idmap_overlay_mount, o, &fd, e);

	return rc < 0 ? rc : TAKE_FD(fd);
}

/* ---- Devices ---- */

static int idmap_device_create(int dir, const struct spec_linux *l, size_t i, struct err *e)
{
	const struct spec_device *d = &l->devices.v[i];
	mode_t mode = d->file_mode == SPEC_UNSET ? 0666 : (mode_t)(d->file_mode & 0777);
	dev_t number =
		makedev((unsigned int)MAX_OF(d->major, 0), (unsigned int)MAX_OF(d->minor, 0));
	uid_t uid = (uid_t)userns_host_id(&l->uid_maps, MAX_OF(d->uid, 0));
	gid_t gid = (gid_t)userns_host_id(&l->gid_maps, MAX_OF(d->gid, 0));
	auto_free char *name = xasprintf("%zu", i);
	int fd = -1;

	if (mknodat(dir, name, d->type[0] == 'b' ? S_IFBLK : S_IFCHR, number) == 0 &&
	    fchownat(dir, name, uid, gid, 0) == 0 && fchmodat(dir, name, mode, 0) == 0)
		fd = open_tree(dir, name, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
	return fd < 0 ? err_sys(e, "cannot create the device %s", d->path) : fd;
}

static int idmap_devices_create(const void *arg, int *ret, struct err *e)
{
	const struct spec_linux *l = arg;
	auto_close int tmpfs = mount_new("tmpfs", "tmpfs", NULL, MOUNT_ATTR_NOSUID, e);
	int rc;

	if (tmpfs < 0)
		return tmpfs;
	rc = mount_attach(tmpfs, AT_FDCWD);
	if (rc < 0)
		return err_code(e, rc, "cannot mount a tmpfs for the devices");
	for (size_t i = 0; i < l->devices.n; i++) {
		if (l->devices.v[i].type[0] == 'p')
			continue;
		ret[i] = idmap_device_create(tmpfs, l, i, e);
		if (ret[i] < 0)
			return ret[i];
	}
	return 0;
}

int mount_idmap_devices(const struct spec_linux *l, int *ret, struct err *e)
{
	return l->devices.n ? in_temporary_namespace(idmap_devices_create, l, ret, e) : 0;
}
