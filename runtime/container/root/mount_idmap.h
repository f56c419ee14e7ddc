/*
 * ID-mapped layers and devices for a container in a user namespace.
 *
 * An overlay cannot be ID-mapped, but since Linux 5.19 its layers can. The writable layer is mapped
 * too, so the disk holds the container's IDs. The host's root mounts the overlay, because only it
 * may use the attributes trusted.overlay.*.
 *
 * Before Linux 6.15, only attached mounts can be layers or be cloned. These functions therefore
 * enter a temporary mount namespace, and give the calling thread its own working directory.
 */
#pragma once

#include <sys/types.h>

#include "runtime/container/root/mount_overlay.h"

struct mount_idmap {
	int userns; /* carries the maps */
	uid_t uid;  /* the host's IDs of the container's root */
	gid_t gid;
};
#define MOUNT_IDMAP_INIT ((struct mount_idmap){.userns = -1})

/* Creates a user namespace with the maps of `l`, unless `m` has one already. */
int mount_idmap_open(struct mount_idmap *m, const struct spec_linux *l, struct err *e);
void mount_idmap_done(struct mount_idmap *m);
/* Like mount_overlay(), with the owners shifted by o->idmap. */
int mount_idmap_overlay(const struct mount_layers *o, struct err *e);
/*
 * Creates the nodes of l->devices with mapped owners, and stores a detached mount of each in `ret`.
 * FIFOs are skipped. The caller closes the descriptors, also after a failure.
 */
int mount_idmap_devices(const struct spec_linux *l, int *ret, struct err *e);
