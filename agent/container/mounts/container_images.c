/*
 * Mounts of type "image". See container_images.h.
 */
#include "agent/container/mounts/container_images.h"

#include <string.h>

#include "agent/container/mounts/layers_mount.h"
#include "agent/container/spec/container_spec.h"

static bool mount_is_image(const struct container_mount *m)
{
	return strcmp(m->type, "image") == 0;
}

static int mounted_image_pin(const struct engine *engine, const struct container *c,
			     const char *image, struct err *err)
{
	struct strs layers = {0};
	int rc = snapshot_add_image(engine->images, c->id, image, &layers, err);

	strs_done(&layers);
	return rc;
}

int container_images_resolve(const struct engine *engine, struct container *c, struct err *err)
{
	LIST_EACH (m, &c->mounts) {
		char id[DIGEST_TEXT_LEN + 1];
		int rc;

		if (!mount_is_image(m))
			continue;
		rc = image_id(engine->images, m->source, id, err);
		if (rc == 0)
			rc = mounted_image_pin(engine, c, id, err);
		if (rc < 0)
			return rc;
		str_set(&m->source, id);
	}
	return 0;
}

void container_images_pin(const struct engine *engine, const struct container *c)
{
	LIST_EACH (m, &c->mounts) {
		struct err err = ERR_INIT;

		if (mount_is_image(m))
			(void)mounted_image_pin(engine, c, m->source, &err);
	}
}

static int image_mount(const struct engine *engine, const struct container *c, size_t i,
		       const char *dir, struct err *err)
{
	const struct container_mount *m = &c->mounts.v[i];
	const char *subpath = container_mount_subpath(c, m);
	struct strs layers = {0};
	int rc = snapshot_add_image(engine->images, c->id, m->source, &layers, err);

	if (rc == 0)
		rc = layers_mount(&(struct mount_layers){.lower = {layers.v, layers.n}}, c->userns,
				  subpath ? subpath : ".", PATH_BENEATH, dir, i, err);
	strs_done(&layers);
	return rc < 0 ? err_wrap(err, "cannot mount an image on %.255s", m->destination) : 0;
}

int container_images_mount(const struct engine *engine, const struct container *c, const char *dir,
			   struct err *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < c->mounts.n; i++)
		if (mount_is_image(&c->mounts.v[i]))
			rc = image_mount(engine, c, i, dir, err);
	return rc;
}
