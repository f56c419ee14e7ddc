/*
 * Mounts of type "image".
 *
 * Such a mount shows another image's files, or a subpath of them, read-only. The container pins
 * that image as it does its own. These functions block.
 */
#pragma once

#include "agent/engine/engine_impl.h"

/*
 * Replaces the source of each image mount of a new container with the image's ID, and pins the
 * image. Returns -ENOENT if the host does not have it.
 */
int container_images_resolve(const struct engine *engine, struct container *c, struct err *err);
/* Restores the pins that the image database has lost. A failure shows at the next start. */
void container_images_pin(const struct engine *engine, const struct container *c);
/* Mounts the images in the runtime directory `dir`. run_dir_volumes_unmount() undoes this. */
int container_images_mount(const struct engine *engine, const struct container *c, const char *dir,
			   struct err *err);
