/*
 * Overlay mounts.
 *
 * These functions mount a container's layers with whichever interface the kernel supports. The shim
 * uses them for a container's root, and the engine on its thread pool to read an image's files.
 */
#pragma once

#include "base/err.h"
#include "runtime/container/spec/spec.h"

/* The directories of an overlay. */
struct mount_layers {
	struct spec_strs lower; /* topmost first; empty: no overlay */
	char *upper;            /* NULL: read-only overlay */
	char *work;
	char *options; /* extra overlayfs options, such as "index=off,metacopy=off", or NULL */
	/* For mount_idmap_overlay() and mount_overlay_isolated(); borrowed, and may be NULL. */
	const struct mount_idmap *idmap;
};

/*
 * Creates a detached overlay mount and returns a descriptor or -errno. Call it only in a
 * single-threaded process or through mount_overlay_isolated(): the fallback for older kernels
 * mounts over the working directory for a moment, and changes that directory to shorten the layer
 * paths.
 */
int mount_overlay(const struct mount_layers *o, struct err *e);
/* Like mount_overlay(), but returns -ENOSYS instead of using the fallback. */
int mount_overlay_try(const struct mount_layers *o);
/*
 * Mounts the overlay in a new thread with its own mount namespace and working directory, calls
 * `use` there, and waits for it. `dir` is a directory outside all layers. Returns the result of
 * `use`, or -errno.
 */
int mount_overlay_isolated(const struct mount_layers *o, const char *dir,
			   int (*use)(int root, void *arg, struct err *e), void *arg,
			   struct err *e);
/*
 * Like mount_overlay(), for any thread of the daemon. `dir` is as for mount_overlay_isolated().
 * Device nodes in it cannot be opened, because no device cgroup confines the daemon.
 */
int mount_overlay_detached(const struct mount_layers *o, const char *dir, struct err *e);
