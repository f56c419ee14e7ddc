/*
 * Manifests and indexes of the OCI image specification 1.1 and of Docker's distribution, schema 2,
 * as archives and registries have them, and what in them is an image. Pure.
 */
#pragma once

#include "base/table/table.h"
#include "runtime/image/format/platform.h"

#define OCI_MANIFEST_TYPE "application/vnd.oci.image.manifest.v1+json"
#define OCI_INDEX_TYPE "application/vnd.oci.image.index.v1+json"
#define OCI_CONFIG_TYPE "application/vnd.oci.image.config.v1+json"
#define OCI_LAYER_TYPE "application/vnd.oci.image.layer.v1.tar" /* "+gzip", "+zstd" */
/* Annotations with the name of an image: all of it, and its tag (or again all). */
#define OCI_NAME_WHOLE "io.containerd.image.name"
#define OCI_NAME_REF "org.opencontainers.image.ref.name"

struct oci_descriptor {
	char *media_type;
	char *artifact_type;
	char *digest;
	int64_t size;
	struct image_platform *platform;
	struct strmap annotations;
};

/* A manifest or an index: which of the two, its members say. */
struct oci_document {
	int64_t schema_version;
	char *media_type;
	struct oci_descriptor *config;
	LIST_OF(struct oci_descriptor) layers;
	LIST_OF(struct oci_descriptor) manifests;
};

extern const struct table oci_descriptor_table;
extern const struct table oci_document_table;

/* Whether it leads to an image: attestations, signatures, charts and the like do not. */
bool oci_is_image(const struct oci_descriptor *d);
/* The type of what a manifest holds that is none of an image; NULL for an image's. */
const char *oci_foreign_type(const struct oci_document *manifest);
/* The best of an index for a platform, but for those tried (NULL: none is); NULL: none fits. */
const struct oci_descriptor *oci_best(const struct oci_document *index,
				      const struct image_platform *wants, const bool *tried);
