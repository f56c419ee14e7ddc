/*
 * Mounts a part of a stack of layers in a runtime directory. See layers_mount.h.
 */
#include "agent/container/mounts/layers_mount.h"

#include <fcntl.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "agent/container/spec/userns_spec.h"
#include "agent/engine/run_dir.h"
#include "base/file.h"
#include "runtime/container/root/mount.h"

struct layers_part {
	const char *subpath;
	unsigned int path_flags;
	bool writable;
	int mount; /* the result: a detached mount */
};

static int layers_part_clone(int root, struct layers_part *part, struct err *e)
{
	auto_close int fd = path_open(root, part->subpath, O_PATH, part->path_flags);

	if (fd < 0)
		return err_set(e, -EINVAL, "cannot open the subpath %.255s: %s", part->subpath,
			       fd == -EXDEV ? "it leads outside the image" : strerror(-fd));
	part->mount = mount_clone_fd(fd, false);
	return part->mount < 0 ? err_code(e, part->mount, "cannot clone the mount") : 0;
}

/* Attaches the overlay in the thread's namespace first: Linux before 6.15 clones no other mount. */
static int layers_part_of_overlay(int root, void *arg, struct err *e)
{
	auto_close int here = open(".", O_PATH | O_DIRECTORY | O_CLOEXEC);
	int rc = here < 0 ? -errno : mount_attach(root, here);

	return rc < 0 ? err_code(e, rc, "cannot attach the overlay")
		      : layers_part_clone(root, arg, e);
}

/* A read-only overlay needs two layers, so a single one is mounted directly. */
static int layers_part_open(const struct mount_layers *layers, const char *dir,
			    struct layers_part *part, struct err *e)
{
	auto_close int only = -1;
	int rc;

	if (layers->lower.n > 1 || layers->upper)
		return mount_overlay_isolated(layers, dir, layers_part_of_overlay, part, e);
	only = open(layers->lower.v[0], O_PATH | O_DIRECTORY | O_CLOEXEC);
	rc = only < 0 ? err_sys(e, "cannot open %s", layers->lower.v[0])
		      : layers_part_clone(only, part, e);
	if (rc < 0 || !layers->idmap)
		return rc;
	rc = mount_set_idmap(part->mount, layers->idmap->userns, false);
	return rc < 0 ? err_code(e, rc, "cannot map the owners of %s", layers->lower.v[0]) : 0;
}

static int layers_part_attach(int mount, uint64_t attrs, const char *path, struct err *e)
{
	auto_close int target = -1;
	struct stat st;
	int rc;

	if (fstat(mount, &st) < 0 ||
	    (S_ISDIR(st.st_mode) ? mkdir(path, 0700) : mknod(path, S_IFREG | 0600, 0)) < 0)
		return err_sys(e, "cannot create %s", path);
	target = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
	rc = target < 0 ? -errno : mount_set(mount, attrs, 0, MS_PRIVATE, false);
	if (rc == 0)
		rc = mount_attach(mount, target);
	return rc < 0 ? err_code(e, rc, "cannot mount on %s", path) : 0;
}

static int layers_part_mount(const struct mount_layers *layers, const struct id_maps *userns,
			     struct layers_part part, const char *dir, size_t index, struct err *e)
{
	uint64_t attrs = MOUNT_ATTR_NODEV | (part.writable ? 0 : MOUNT_ATTR_RDONLY);
	auto_free char *parent = xasprintf("%s/" RUN_DIR_VOLUMES, dir);
	auto_free char *path = run_dir_volume(dir, index);
	CLEANUP(mount_idmap_done) struct mount_idmap idmap = MOUNT_IDMAP_INIT;
	struct mount_layers mapped = *layers;
	int rc = dir_make(parent, 0700, e);

	if (rc == 0)
		rc = userns_map_layers(userns, &mapped, &idmap, e);
	if (rc == 0)
		rc = layers_part_open(&mapped, parent, &part, e);
	if (rc == 0)
		rc = layers_part_attach(part.mount, attrs, path, e);
	fd_close_at(&part.mount);
	return rc;
}

int layers_mount(const struct mount_layers *layers, const struct id_maps *userns,
		 const char *subpath, unsigned int path_flags, const char *dir, size_t index,
		 struct err *e)
{
	const struct layers_part part = {subpath, path_flags, layers->upper != NULL, .mount = -1};

	return layers_part_mount(layers, userns, part, dir, index, e);
}

int layers_mount_writable(const char *root, const struct id_maps *userns, const char *subpath,
			  const char *dir, size_t index, struct err *e)
{
	const struct mount_layers layers = {.lower = {(char **)&root, 1}};
	const struct layers_part part = {.subpath = subpath, .writable = true, .mount = -1};

	return layers_part_mount(&layers, userns, part, dir, index, e);
}
