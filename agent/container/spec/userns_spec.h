/*
 * The user namespace in a container's OCI spec.
 */
#pragma once

#include "agent/container/spec/container_spec.h"
#include "model/host/userns.h"
#include "runtime/container/root/mount_idmap.h"

/* Adds the namespace and its maps to a complete spec, if the container has one. Returns -EINVAL. */
int userns_spec_apply(const struct container_spec_input *in, struct spec *s,
		      const struct shim_config *shim, struct err *e);
/* Returns whether the container's mounts of type bind are ID-mapped. */
bool userns_maps_binds(const struct container *c);
/* Returns whether the bind mount that implements `m` must be ID-mapped. */
bool userns_maps_mount(const struct container *c, const struct container_mount *m);
/* Creates a user namespace for ID-mapped mounts. Release it with mount_idmap_done(). */
int userns_idmap_open(const struct id_maps *maps, struct mount_idmap *ret, struct err *e);
/*
 * Opens `storage` with the maps, and makes it the ID map of `layers`. Does nothing if `maps` is
 * NULL. The caller releases `storage` with mount_idmap_done().
 */
int userns_map_layers(const struct id_maps *maps, struct mount_layers *layers,
		      struct mount_idmap *storage, struct err *e);
