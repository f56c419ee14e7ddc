/*
 * Mounts of type "image". See container_images.h.
 */
#include "agent/container/container_images.h"

#include <fcntl.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "agent/container/spec/container_spec.h"
#include "agent/engine/run_dir.h"
#include "base/file.h"
#include "runtime/container/root/mount.h"
#include "runtime/container/root/path.h"

static bool mount_is_image(const struct container_mount *m)
{
	return strcmp(m->type, "image") == 0;
}

static int mounted_image_pin(const struct engine *e, const struct container *c, const char *image,
			     struct err *err)
{
	struct strs layers = {0};
	int rc = snapshot_add_image(e->images, c->id, image, &layers, err);

	strs_done(&layers);
	return rc;
}

int container_images_resolve(const struct engine *e, struct container *c, struct err *err)
{
	LIST_EACH (m, &c->mounts) {
		char id[DIGEST_TEXT_LEN + 1];
		int rc;

		if (!mount_is_image(m))
			continue;
		rc = image_id(e->images, m->source, id, err);
		if (rc == 0)
			rc = mounted_image_pin(e, c, id, err);
		if (rc < 0)
			return rc;
		str_set(&m->source, id);
	}
	return 0;
}

void container_images_pin(const struct engine *e, const struct container *c)
{
	LIST_EACH (m, &c->mounts) {
		struct err err = ERR_INIT;

		if (mount_is_image(m))
			(void)mounted_image_pin(e, c, m->source, &err);
	}
}

struct image_part {
	const char *subpath;
	int mount; /* the result: a detached mount */
};

static int image_part_clone(int root, struct image_part *part, struct err *e)
{
	auto_close int fd = path_open(root, part->subpath, O_PATH, PATH_BENEATH);

	if (fd < 0)
		return err_set(e, -EINVAL, "cannot open the subpath %.255s: %s", part->subpath,
			       fd == -EXDEV ? "it leads outside the image" : strerror(-fd));
	part->mount = mount_clone_fd(fd, false);
	return part->mount < 0 ? err_code(e, part->mount, "cannot clone the mount") : 0;
}

/* Attaches the overlay in the thread's namespace first: Linux before 6.15 clones no other mount. */
static int image_part_of_overlay(int root, void *arg, struct err *e)
{
	auto_close int here = open(".", O_PATH | O_DIRECTORY | O_CLOEXEC);
	int rc = here < 0 ? -errno : mount_attach(root, here);

	return rc < 0 ? err_code(e, rc, "cannot attach the overlay")
		      : image_part_clone(root, arg, e);
}

/* An image without layers leaves only the empty layer, and an overlay needs two. */
static int image_part_open(const struct strs *layers, const char *dir, struct image_part *part,
			   struct err *e)
{
	const struct mount_layers overlay = {.lower = {layers->v, layers->n}};
	auto_close int empty = -1;

	if (layers->n > 1)
		return mount_overlay_apart(&overlay, dir, image_part_of_overlay, part, e);
	empty = open(layers->v[0], O_PATH | O_DIRECTORY | O_CLOEXEC);
	return empty < 0 ? err_sys(e, "cannot open %s", layers->v[0])
			 : image_part_clone(empty, part, e);
}

static int image_part_attach(int mount, const char *path, struct err *e)
{
	auto_close int target = -1;
	struct stat st;
	int rc;

	if (fstat(mount, &st) < 0 ||
	    (S_ISDIR(st.st_mode) ? mkdir(path, 0700) : mknod(path, S_IFREG | 0600, 0)) < 0)
		return err_sys(e, "cannot create %s", path);
	target = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
	rc = target < 0
		     ? -errno
		     : mount_set(mount, MOUNT_ATTR_RDONLY | MOUNT_ATTR_NODEV, 0, MS_PRIVATE, false);
	if (rc == 0)
		rc = mount_attach(mount, target);
	return rc < 0 ? err_code(e, rc, "cannot mount on %s", path) : 0;
}

static int image_mount(const struct engine *e, const struct container *c, size_t i, const char *dir,
		       struct err *err)
{
	const struct container_mount *m = &c->mounts.v[i];
	const char *subpath = container_mount_subpath(c, m);
	struct image_part part = {.subpath = subpath ? subpath : ".", .mount = -1};
	auto_free char *parent = xasprintf("%s/" RUN_DIR_VOLUMES, dir);
	auto_free char *path = run_dir_volume(dir, i);
	struct strs layers = {0};
	int rc = snapshot_add_image(e->images, c->id, m->source, &layers, err);

	if (rc == 0)
		rc = dir_make(parent, 0700, err);
	if (rc == 0)
		rc = image_part_open(&layers, parent, &part, err);
	if (rc == 0)
		rc = image_part_attach(part.mount, path, err);
	fd_close_at(&part.mount);
	strs_done(&layers);
	return rc < 0 ? err_wrap(err, "cannot mount an image on %.255s", m->destination) : 0;
}

int container_images_mount(const struct engine *e, const struct container *c, const char *dir,
			   struct err *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < c->mounts.n; i++)
		if (mount_is_image(&c->mounts.v[i]))
			rc = image_mount(e, c, i, dir, err);
	return rc;
}
