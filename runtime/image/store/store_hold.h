/*
 * Holding images for tasks that have no container yet.
 *
 * A container protects its image, but a task first looks the image up or pulls it. A hold covers
 * that time. It lists references, which are resolved when an image is about to be removed, so it
 * also covers an image that has not arrived yet. Holds are kept in memory. These functions never
 * wait for the disk, so the event loop may call them.
 */
#pragma once

#include "runtime/image/store/store.h"

/* Zero-initialize it. It must not move while it holds anything. */
struct image_hold {
	struct image_hold *prev, *next;
	struct strs refs;
};

/* Adds a name, digest or ID to the hold. A NULL `ref` is ignored. */
void image_hold_add(struct image_store *store, struct image_hold *hold, const char *ref);
/* Releases everything that the hold has. It is idempotent. */
void image_hold_release(struct image_store *store, struct image_hold *hold);
