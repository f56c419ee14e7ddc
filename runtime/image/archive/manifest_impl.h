/*
 * Helpers shared by manifest.c and oci.c.
 */
#pragma once

#include "runtime/image/archive/manifest.h"

/* Finds or adds the image with this configuration. A new image takes over the buffer's data. */
int archive_image_add(struct archive_images *ret, struct buf *config,
		      struct archive_image **ret_image, struct err *e);
/* Validates a name and adds its full form to the image. The default tag is "latest". */
int archive_image_name(struct archive_image *image, const char *name, struct err *e);

/* Finds the images of an OCI layout. See archive_images_find(). */
int oci_layout_find(const struct image_archive *a, const char *platform, struct archive_images *ret,
		    struct err *e);
