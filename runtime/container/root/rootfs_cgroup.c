/*
 * Mounts of type "cgroup".
 *
 * On cgroup v2 this is the unified hierarchy. On v1 it is a tmpfs with one directory per hierarchy.
 * In both cases the container sees its own cgroup as the root.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/file.h"
#include "base/fs/lookup.h"
#include "base/mem.h"
#include "runtime/container/cgroup/cgroup.h"
#include "runtime/container/root/mount.h"
#include "runtime/container/root/path.h"
#include "runtime/container/root/rootfs.h"

#define PROC_CGROUP_MAX (16 << 10)

/* Sets the attributes of a cgroup's bind mount, which may be -errno. Returns it, or closes it. */
static int group_restrict(int mount_fd, uint64_t attrs)
{
	auto_close int fd = mount_fd;
	int rc = fd < 0 ? fd : mount_set(fd, attrs, 0, MS_PRIVATE, false);

	return rc < 0 ? rc : TAKE_FD(fd);
}

/* Creates a detached bind mount of the container's cgroup. Returns a descriptor or -errno. */
static int clone_group(const struct cgroup *c, const char *controller, uint64_t attrs)
{
	/* Reopen it by path, because the parent's descriptor belongs to another mount namespace. */
	auto_free char *path = xasprintf("%s%s%s%s", CGROUP_ROOT, controller ? "/" : "",
					 str_or_empty(controller), c->path);

	return group_restrict(mount_clone_path(path, false, NULL), attrs);
}

/*
 * Bind-mounts the container's cgroup. Without a cgroup namespace, a new mount would expose the
 * host's whole hierarchy.
 */
static int bind_group(const struct cgroup *c, const char *controller, int target, uint64_t attrs)
{
	auto_close int fd = clone_group(c, controller, attrs);

	return fd < 0 ? fd : mount_attach(fd, target);
}

/*
 * Returns a bind mount that looks like a new mount in the cgroup namespace, but needs a third of
 * the system calls and avoids the global cgroup lock. Returns -1 if the container has no cgroup in
 * this hierarchy.
 */
static int clone_joined(const struct rootfs *r, const char *controller, uint64_t attrs)
{
	for (int h = 0; r->cgroup && h < CGROUP_HIERARCHIES; h++) {
		const char *name = cgroup_controller_name(h);

		if (!name || strcmp(name, controller) != 0 || r->cgroup->dir[h] < 0)
			continue;
		return r->groups ? group_restrict(TAKE_FD(r->groups[h]), attrs)
				 : clone_group(r->cgroup, name, attrs);
	}
	return -1;
}

/* Mounts the hierarchy of `controllers` ("cpu,cpuacct" or "name=systemd") in `tmpfs`. */
static int mount_v1(const struct rootfs *r, int tmpfs, const char *controllers, uint64_t attrs,
		    struct err *e)
{
	bool named = strncmp(controllers, "name=", 5) == 0;
	const char *name = named ? controllers + 5 : controllers;
	auto_free char *copy = xstrdup(controllers);
	struct spec_strs params = {0};
	auto_close int fd = -1;
	auto_close int dir = -1;
	int rc;

	if (named)
		spec_strs_add(&params, "none");
	for (char *save = NULL, *one = strtok_r(copy, ",", &save); one;
	     one = strtok_r(NULL, ",", &save)) {
		spec_strs_add(&params, one);
		/* Programs expect to find each controller under its own name. */
		if (!named && strcmp(one, controllers) != 0 &&
		    symlinkat(controllers, tmpfs, one) < 0) {
			spec_strs_done(&params);
			return err_sys(e, "cannot create /sys/fs/cgroup/%s", one);
		}
	}
	fd = params.n ? clone_joined(r, named ? name : params.v[0], attrs) : -1;
	/* Otherwise the container is in the runtime's cgroup, which it must not change. */
	if (fd < 0)
		fd = mount_new("cgroup", "cgroup", &params,
			       attrs | (r->cgroup ? MOUNT_ATTR_RDONLY : 0), e);
	spec_strs_done(&params);
	if (fd < 0)
		return fd;
	if (mkdirat(tmpfs, name, 0755) < 0)
		return err_sys(e, "cannot create /sys/fs/cgroup/%s", name);
	dir = openat(tmpfs, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
	rc = dir < 0 ? -errno : mount_attach(fd, dir);
	return rc < 0 ? err_code(e, rc, "cannot mount the %s cgroup hierarchy", name) : 0;
}

/* Mounts each v1 hierarchy in /proc/self/cgroup. Lines are "ID:controllers:path"; "0::" is v2. */
static int mount_all_v1(struct rootfs *r, int tmpfs, uint64_t attrs, struct err *e)
{
	auto_buf text = BUF_INIT(PROC_CGROUP_MAX);
	auto_close int fd = path_open(r->proc, "self/cgroup", O_RDONLY, 0);
	int rc = fd < 0 ? fd : file_read_fd(fd, &text);
	char *save = NULL;

	if (rc < 0)
		return err_code(e, rc, "cannot read /proc/self/cgroup");
	if (text.len == 0)
		return 0;
	for (char *line = strtok_r(text.p, "\n", &save); line; line = strtok_r(NULL, "\n", &save)) {
		char *first = strchr(line, ':');
		char *second = first ? strchr(first + 1, ':') : NULL;

		if (!second || second == first + 1)
			continue;
		*second = 0;
		rc = mount_v1(r, tmpfs, first + 1, attrs, e);
		if (rc < 0)
			return rc;
	}
	return 0;
}

static int bind_all_v1(struct rootfs *r, int tmpfs, uint64_t attrs, struct err *e)
{
	for (int h = 0; r->cgroup && h < CGROUP_HIERARCHIES; h++) {
		const char *name = cgroup_controller_name(h);
		auto_close int dir = -1;
		int rc;

		if (r->cgroup->dir[h] < 0 || !name)
			continue;
		if (mkdirat(tmpfs, name, 0755) < 0)
			return err_sys(e, "cannot create /sys/fs/cgroup/%s", name);
		dir = openat(tmpfs, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
		rc = dir < 0 ? -errno : bind_group(r->cgroup, name, dir, attrs);
		if (rc < 0)
			return err_code(e, rc, "cannot bind-mount the container's %s cgroup", name);
	}
	return 0;
}

static int mount_v2(struct rootfs *r, const struct spec_mount *m, uint64_t attrs, int target,
		    struct err *e)
{
	auto_close int fd = -1;
	int rc;

	if (!r->own_cgroupns) {
		if (!r->cgroup)
			return err_set(
				e, -EINVAL,
				"config.json: mounts: %.128s needs a cgroup or a cgroup namespace",
				m->destination);
		rc = bind_group(r->cgroup, NULL, target, attrs);
	} else {
		fd = mount_new("cgroup2", "cgroup", NULL, attrs, e);
		if (fd < 0)
			return fd;
		rc = mount_attach(fd, target);
	}
	return rc < 0 ? err_code(e, rc, "cannot mount %s", m->destination) : 0;
}

int rootfs_cgroup_mount(struct rootfs *r, const struct spec_mount *m, uint64_t attrs, int target,
			struct err *e)
{
	int v2 = r->cgroup ? r->cgroup->v2
			   : file_exists(AT_FDCWD, CGROUP_ROOT "/cgroup.controllers");
	struct spec_strs params = {0};
	auto_close int fd = -1;
	int rc;

	if (v2 < 0)
		return err_code(e, v2, "cannot access " CGROUP_ROOT);
	if (v2 || strcmp(m->type, "cgroup2") == 0)
		return mount_v2(r, m, attrs, target, e);
	spec_strs_add(&params, "mode=755");
	rootfs_add_label(r, "tmpfs", &params);
	fd = mount_new("tmpfs", "cgroup", &params, attrs & ~(uint64_t)MOUNT_ATTR_RDONLY, e);
	spec_strs_done(&params);
	if (fd < 0)
		return fd;
	rc = mount_attach(fd, target);
	if (rc < 0)
		return err_code(e, rc, "cannot mount %s", m->destination);
	rc = r->own_cgroupns ? mount_all_v1(r, fd, attrs, e) : bind_all_v1(r, fd, attrs, e);
	if (rc < 0 || !(attrs & MOUNT_ATTR_RDONLY))
		return rc;
	rc = mount_set(fd, MOUNT_ATTR_RDONLY, 0, 0, false);
	return rc < 0 ? err_code(e, rc, "cannot make %s read-only", m->destination) : 0;
}
