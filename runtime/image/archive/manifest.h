/*
 * Finding the images in an archive.
 *
 * A docker-archive lists them in manifest.json, and an OCI layout in its index and manifests. Both
 * are resolved to archive members here. See the Docker image specification 1.2 and the OCI image
 * specification 1.1 (image-layout.md, image-index.md, manifest.md).
 */
#pragma once

#include "base/limits/image.h"
#include "runtime/image/archive/archive.h"
#include "runtime/image/format/config.h"

struct archive_image {
	char id[DIGEST_TEXT_LEN + 1]; /* the configuration's digest */
	char *config_text;
	size_t config_n;
	struct image_config config;
	char manifest_digest[DIGEST_TEXT_LEN + 1]; /* "" without an OCI manifest */
	char *manifest_text;
	size_t manifest_n;
	struct strs names; /* full references with tags */
	/* One member for each diff ID, borrowed from the archive. */
	const struct archive_member *layers[LIMIT_IMAGE_LAYERS];
};

struct archive_images {
	LIST_OF(struct archive_image) images; /* without duplicate IDs */
	size_t configs_n;                     /* total bytes of the configurations */
};

/*
 * Finds the archive's images. `platform` ("os/arch[/variant]") selects among them; if it is NULL, a
 * multi-platform image resolves to the host's platform.
 *
 * Errors: -EINVAL (something is malformed or missing), -EBADMSG (a blob does not match its
 * descriptor), -EMSGSIZE (a limit was exceeded), -ENOENT (no image for the platform).
 */
int archive_images_find(const struct image_archive *a, const char *platform,
			struct archive_images *ret, struct err *e);
void archive_images_done(struct archive_images *images);
