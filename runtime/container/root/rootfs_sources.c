/*
 * Host-side sources of a container's mounts.
 *
 * This file opens the host paths in config.json: bind mount sources, devices and the root. See
 * rootfs_sources() in rootfs.h.
 */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/container/cgroup/cgroup.h"
#include "runtime/container/root/mount.h"
#include "runtime/container/root/mount_foreign.h"
#include "runtime/container/root/mount_idmap.h"
#include "runtime/container/root/rootfs.h"
#include "runtime/container/userns.h"

bool rootfs_needs_parent(const struct spec *s)
{
	/* An unprivileged user can mount only inside the container's namespaces. */
	if (geteuid() != 0)
		return false;
	if (spec_has_namespace(s, "user"))
		return true;
	for (size_t i = 0; i < s->mounts.n; i++) {
		const struct spec_mount *m = &s->mounts.v[i];

		if (m->uid_maps.n)
			return true;
		for (size_t k = 0; k < m->options.n; k++)
			if (strcmp(m->options.v[k], "idmap") == 0 ||
			    strcmp(m->options.v[k], "ridmap") == 0)
				return true;
	}
	return false;
}

/* Returns true for the engine's containers that have a user namespace. */
static bool has_mapped_layers(const struct rootfs *r)
{
	return r->layers && r->layers->lower.n && r->spec->linux_.uid_maps.n;
}

/* ID-maps mount `i`. *shared caches a user namespace with the container's own maps. */
static int set_idmap(struct rootfs *r, size_t i, bool recursive, struct mount_idmap *shared,
		     struct err *e)
{
	const struct spec_mount *m = &r->spec->mounts.v[i];
	const struct spec_linux *l = &r->spec->linux_;
	auto_close int own = -1;
	int rc;

	if (m->uid_maps.n) {
		own = userns_create(&m->uid_maps, &m->gid_maps, e);
		if (own < 0)
			return own;
	} else if (!l->uid_maps.n || !l->gid_maps.n) {
		return err_set(e, -EINVAL,
			       "config.json: mounts: idmap on %.128s needs mappings on the mount "
			       "or in linux.uidMappings",
			       m->destination);
	} else if (mount_idmap_open(shared, l, e) < 0) {
		return shared->userns;
	}
	rc = mount_set_idmap(r->sources[i], own >= 0 ? own : shared->userns, recursive);
	if (rc == -EINVAL && has_mapped_layers(r))
		return err_set(
			e, rc,
			"cannot mount %.200s on %.100s in a user namespace: its file system does "
			"not support ID-mapped mounts; use other storage, or --userns=host",
			m->source, m->destination);
	return rc < 0 ? err_code(e, rc,
				 "cannot create an ID-mapped mount of %s (its file system may not "
				 "support it)",
				 m->source)
		      : 0;
}

static int open_source(struct rootfs *r, size_t i, struct mount_idmap *shared, struct err *e)
{
	const struct spec_mount *m = &r->spec->mounts.v[i];
	const char *foreign = mount_foreign_namespace(m);
	CLEANUP(mount_options_done) struct mount_options o = {0};
	int rc;

	if (!rootfs_is_bind(m))
		return 0;
	rc = mount_options_parse(m, &o, e);
	if (rc < 0 || o.remount)
		return rc;
	if (!m->source)
		return err_set(e, -EINVAL,
			       "config.json: mounts: the bind mount on %.128s "
			       "has no source",
			       m->destination);
	r->sources[i] = foreign ? mount_foreign_clone(foreign, m->source, e)
				: mount_clone_path(m->source, o.recursive, e);
	if (r->sources[i] < 0)
		return r->sources[i];
	return o.idmap ? set_idmap(r, i, o.idmap_rec, shared, e) : 0;
}

/* Creates a detached mount of a host device, and checks its type and number. */
static int open_device(const char *path, mode_t type, dev_t dev, struct err *e)
{
	auto_close int fd = mount_clone_path(path, false, e);
	struct stat st;

	if (fd < 0)
		return fd;
	if (fstat(fd, &st) < 0)
		return err_sys(e, "cannot stat a device of the host");
	if ((st.st_mode & S_IFMT) != type || st.st_rdev != dev)
		return err_set(e, -EINVAL,
			       "%s on the host does not have the expected device type and number",
			       path);
	return TAKE_FD(fd);
}

static int open_devices(struct rootfs *r, struct err *e)
{
	const struct spec_linux *l = &r->spec->linux_;
	const size_t n = ROOTFS_DEFAULT_DEVICES;

	r->devices = xcalloc(n + l->devices.n, sizeof(*r->devices));
	for (size_t i = 0; i < n + l->devices.n; i++)
		r->devices[i] = -1;
	for (size_t i = 0; i < n; i++) {
		const struct rootfs_device *d = &rootfs_default_devices[i];
		auto_free char *path = xasprintf("/dev/%s", d->name);

		r->devices[i] = open_device(path, S_IFCHR, makedev(d->major, d->minor), e);
		if (r->devices[i] < 0)
			return r->devices[i];
	}
	if (has_mapped_layers(r))
		return mount_idmap_devices(l, r->devices + n, e);
	for (size_t i = 0; i < l->devices.n; i++) {
		const struct spec_device *d = &l->devices.v[i];

		if (d->type[0] == 'p')
			continue;
		r->devices[n + i] = open_device(d->path, d->type[0] == 'b' ? S_IFBLK : S_IFCHR,
						makedev((unsigned int)MAX_OF(d->major, 0),
							(unsigned int)MAX_OF(d->minor, 0)),
						e);
		if (r->devices[n + i] < 0)
			return r->devices[n + i];
	}
	return 0;
}

static int open_mapped_root(struct rootfs *r, struct mount_idmap *idmap, struct err *e)
{
	struct mount_layers layers = *r->layers;
	int rc = mount_idmap_open(idmap, &r->spec->linux_, e);

	layers.idmap = idmap;
	r->root = rc < 0 ? rc : mount_idmap_overlay(&layers, e);
	return MIN_OF(r->root, 0);
}

/*
 * This must run before the mount namespace becomes private, so that the clone of a shared mount
 * stays in its peer group.
 */
int rootfs_sources(struct rootfs *r, struct err *e)
{
	size_t n = r->spec->mounts.n;
	CLEANUP(mount_idmap_done) struct mount_idmap shared = MOUNT_IDMAP_INIT;
	int rc = 0;

	r->sources = xcalloc(n + 1, sizeof(*r->sources));
	r->mounted = xcalloc(n + 1, sizeof(*r->mounted));
	r->late_ro = xcalloc(n + 1, sizeof(*r->late_ro));
	for (size_t i = 0; i < n; i++)
		r->sources[i] = r->mounted[i] = -1;
	for (size_t i = 0; rc == 0 && i < n; i++)
		rc = open_source(r, i, &shared, e);
	if (rc == 0 && r->own_userns)
		rc = open_devices(r, e);
	if (rc == 0 && has_mapped_layers(r))
		return open_mapped_root(r, &shared, e);
	if (rc < 0 || (r->layers && r->layers->lower.n))
		return rc;
	if (!r->spec->root.path)
		return err_set(e, -EINVAL, "config.json: root.path is missing");
	r->root = mount_clone_path(r->spec->root.path, true, e);
	return r->root < 0 ? r->root : 0;
}

void rootfs_done(struct rootfs *r)
{
	for (size_t i = 0; r->sources && i < r->spec->mounts.n; i++)
		fd_close_at(&r->sources[i]);
	for (size_t i = 0; r->devices && i < ROOTFS_DEFAULT_DEVICES + r->spec->linux_.devices.n;
	     i++)
		fd_close_at(&r->devices[i]);
	for (int h = 0; r->groups && h < CGROUP_HIERARCHIES; h++)
		fd_close_at(&r->groups[h]);
	free(r->groups);
	free(r->sources);
	free(r->mounted);
	free(r->late_ro);
	free(r->devices);
	fd_close_at(&r->root);
	*r = ROOTFS_INIT;
}
