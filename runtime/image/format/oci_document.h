/*
 * Manifests and indexes.
 *
 * A document is a manifest or an index, in the format of the OCI image specification 1.1 or of
 * Docker's schema 2. Archives and registries use the same documents, and both may also hold
 * artifacts that are not images.
 */
#pragma once

#include "base/table/table.h"
#include "runtime/image/format/platform.h"

#define OCI_MANIFEST_TYPE "application/vnd.oci.image.manifest.v1+json"
#define OCI_INDEX_TYPE "application/vnd.oci.image.index.v1+json"
#define OCI_CONFIG_TYPE "application/vnd.oci.image.config.v1+json"
/* may be followed by "+gzip" or "+zstd" */
#define OCI_LAYER_TYPE "application/vnd.oci.image.layer.v1.tar"
/*
 * Annotations that name an image. The first has the full reference; the second has the tag or the
 * full reference.
 */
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

/* A manifest has `config` and `layers`; an index has `manifests`. */
struct oci_document {
	int64_t schema_version;
	char *media_type;
	struct oci_descriptor *config;
	LIST_OF(struct oci_descriptor) layers;
	LIST_OF(struct oci_descriptor) manifests;
};

extern const struct table oci_descriptor_table;
extern const struct table oci_document_table;

/*
 * Returns the document's media type. OCI documents need not state one; then it is `content_type` if
 * that is the type of a manifest or an index, and otherwise follows from the document's members.
 */
const char *oci_document_type(const struct oci_document *d, const char *content_type);
/* Returns whether the descriptor refers to an image, and not an attestation, signature or chart. */
bool oci_is_image(const struct oci_descriptor *d);
/* Returns the media type that shows that a manifest is not an image's, or NULL if it is one. */
const char *oci_foreign_type(const struct oci_document *manifest);
/*
 * Returns the index entry that best matches the platform, or NULL if none does. An entry without a
 * platform is the last resort. Skips entries whose flag is set in `tried`, which may be NULL.
 */
const struct oci_descriptor *oci_best(const struct oci_document *index,
				      const struct image_platform *wants, const bool *tried);
