/*
 * The writable layers of containers.
 *
 * A snapshot is the set of directories for one overlayfs mount; the container runtime does the
 * mounting. It pins its image's layers until it is removed. The agent calls these functions on the
 * thread pool.
 */
#pragma once

#include <stdint.h>

#include "base/table/table.h"
#include "runtime/image/store/store.h"

struct snapshot {
	char *image_id; /* "sha256:..." */
	char *upper;    /* absolute paths */
	char *work;
	struct strs lowers; /* topmost first, as overlayfs expects; at least one */
};
extern const struct table snapshot_table;

/*
 * Creates containers/<container_id>/{upper,work} and pins the layers of `image_id`, a full ID. This
 * is idempotent, and restores a pin that was lost in a power failure.
 *
 * Errors: -ENOENT (no such image), -EINVAL (the container ID is not 64 hex digits), -EEXIST (the
 * container uses another image).
 */
int snapshot_prepare(struct image_store *store, const char *container_id, const char *image_id,
		     struct snapshot *ret, struct err *e);
/* Appends the IDs of all containers that have a snapshot. */
int snapshot_containers(struct image_store *store, struct strs *ret, struct err *e);
/* Finds an existing snapshot, or returns -ENOENT. Free `ret` with table_done(). */
int snapshot_get(struct image_store *store, const char *container_id, struct snapshot *ret,
		 struct err *e);

/*
 * Pins another image, which the container mounts, until snapshot_remove(). Appends the empty layer
 * and then its layers, topmost first, to `ret`, which the caller frees even after a failure.
 * This is idempotent. Returns -ENOENT if there is no such image.
 */
int snapshot_add_image(struct image_store *store, const char *container_id, const char *image_id,
		       struct strs *ret, struct err *e);

/* Adds the daemon's init layer to `lowers`: above the image if its /etc allows that, else below. */
void snapshot_add_init_layer(struct strs *lowers, const char *path);

/* Pins on a container's image layers. They last even if the container is removed. */
struct snapshot_layers {
	struct image_store *store; /* NULL if nothing is pinned */
	struct strs diff_ids;      /* bottom first */
	LIST_OF(int64_t) pins;
};
/* Pins the layers until snapshot_layers_done(). Returns -ENOENT if there is no snapshot. */
int snapshot_layers_keep(struct image_store *store, const char *container_id,
			 struct snapshot_layers *ret, struct err *e);
void snapshot_layers_done(struct snapshot_layers *l);

/*
 * Removes upper, work, the pin and any layers that become unused. The overlay must be unmounted.
 * Other files in the container's directory are kept. A missing snapshot is not an error.
 */
int snapshot_remove(struct image_store *store, const char *container_id, struct err *e);
/* Computes the total size of the files in the writable layer. */
int snapshot_usage(struct image_store *store, const char *container_id, int64_t *ret_bytes,
		   struct err *e);
