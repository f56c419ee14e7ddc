/*
 * A file or directory of a stack of layers, as the source of a bind mount.
 *
 * Image mounts and the mounts of build steps use it.
 */
#pragma once

#include "model/host/userns.h"
#include "runtime/container/root/mount_overlay.h"
#include "runtime/container/root/path.h"

/*
 * Mounts `subpath`, which is resolved as by path_open(), on run_dir_volume(dir, index). It is
 * read-only unless `layers` has an upper directory. run_dir_volumes_unmount() undoes this. It
 * blocks. `userns` shifts the owners, unless it is NULL.
 */
int layers_mount(const struct mount_layers *layers, const struct id_maps *userns,
		 const char *subpath, unsigned int path_flags, const char *dir, size_t index,
		 struct err *e);
/* Like layers_mount() for the single directory `root`, to which writes go directly. */
int layers_mount_writable(const char *root, const struct id_maps *userns, const char *subpath,
			  const char *dir, size_t index, struct err *e);
