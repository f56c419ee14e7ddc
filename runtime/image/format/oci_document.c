/*
 * Manifests and indexes. See oci_document.h.
 */
#include "runtime/image/format/oci_document.h"

#include <string.h>
#include <strings.h>

#include "base/mem.h"

#define REFERENCE_TYPE "vnd.docker.reference.type"

static const struct field descriptor_fields[] = {
	FIELD_STR(struct oci_descriptor, 0, media_type, "mediaType", 0),
	FIELD_STR(struct oci_descriptor, 0, artifact_type, "artifactType", FIELD_OMIT),
	FIELD_STR(struct oci_descriptor, 0, digest, "digest", FIELD_REQUIRED),
	FIELD_I64(struct oci_descriptor, 0, size, "size", 0),
	FIELD_PTR(struct oci_descriptor, 0, platform, "platform", FIELD_OMIT, image_platform),
	FIELD_STRMAP(struct oci_descriptor, 0, annotations, "annotations", FIELD_OMIT),
};
TABLE_DEFINE(oci_descriptor, descriptor_fields);

static const struct field document_fields[] = {
	FIELD_I64(struct oci_document, 0, schema_version, "schemaVersion", 0),
	FIELD_STR(struct oci_document, 0, media_type, "mediaType", FIELD_OMIT),
	FIELD_PTR(struct oci_document, 0, config, "config", FIELD_OMIT, oci_descriptor),
	FIELD_LIST(struct oci_document, 0, layers, "layers", FIELD_OMIT, oci_descriptor),
	FIELD_LIST(struct oci_document, 0, manifests, "manifests", FIELD_OMIT, oci_descriptor),
};
TABLE_DEFINE(oci_document, document_fields);

/* A missing type matches, because only a stated type can rule a document out. */
static bool type_is_one_of(const char *type, const char *const *all)
{
	if (!type || !*type)
		return true;
	for (; *all; all++)
		if (strcasecmp(*all, type) == 0)
			return true;
	return false;
}

/* Older registries and clients recorded the type that a web server had guessed. */
static bool type_is_generic(const char *type)
{
	static const char *const all[] = {"application/octet-stream", "application/json",
					  "text/html", NULL};

	return type_is_one_of(type, all);
}

static bool type_is_document(const char *type)
{
	static const char *const all[] = {
		"application/vnd.oci.image.manifest.v1+json",
		"application/vnd.oci.image.index.v1+json",
		"application/vnd.docker.distribution.manifest.v2+json",
		"application/vnd.docker.distribution.manifest.list.v2+json",
		NULL,
	};

	return type_is_one_of(type, all);
}

static bool type_is_config(const char *type)
{
	static const char *const all[] = {
		"application/vnd.oci.image.config.v1+json",
		"application/vnd.docker.container.image.v1+json",
		NULL,
	};

	return type_is_one_of(type, all);
}

static bool type_is_layer(const char *type)
{
	if (type_is_generic(type))
		return true;
	return !strcasestr(type, "+encrypted") &&
	       (strcasestr(type, "tar") || strcasestr(type, "vnd.oci.image.") ||
		strcasestr(type, "vnd.docker."));
}

const char *oci_document_type(const struct oci_document *d, const char *content_type)
{
	if (str_is_set(d->media_type))
		return d->media_type;
	if (str_is_set(content_type) && type_is_document(content_type))
		return content_type;
	return d->config || d->layers.n ? OCI_MANIFEST_TYPE : OCI_INDEX_TYPE;
}

/* Attestations are recognised by their platform or an annotation, other artifacts by their type. */
bool oci_is_image(const struct oci_descriptor *d)
{
	return (type_is_document(d->media_type) || type_is_generic(d->media_type)) &&
	       type_is_config(d->artifact_type) && !strmap_get(&d->annotations, REFERENCE_TYPE) &&
	       !(d->platform && d->platform->os && strcmp(d->platform->os, "unknown") == 0);
}

const char *oci_foreign_type(const struct oci_document *manifest)
{
	if (!type_is_document(manifest->media_type))
		return manifest->media_type;
	if (manifest->config && !type_is_config(manifest->config->media_type) &&
	    !type_is_generic(manifest->config->media_type))
		return manifest->config->media_type;
	/* Some signatures have an image configuration. */
	LIST_EACH (layer, &manifest->layers)
		if (!type_is_layer(layer->media_type))
			return layer->media_type;
	return NULL;
}

static bool states_platform(const struct oci_descriptor *d)
{
	return d->platform &&
	       (str_is_set(d->platform->os) || str_is_set(d->platform->architecture));
}

const struct oci_descriptor *oci_best(const struct oci_document *index,
				      const struct image_platform *wants, const bool *tried)
{
	const struct oci_descriptor *best = NULL;
	int best_score = 0;

	LIST_EACH (d, &index->manifests) {
		int score;

		if (!oci_is_image(d) || (tried && tried[d - index->manifests.v]))
			continue;
		score = states_platform(d) ? image_platform_rank(wants, d->platform) : 1;
		if (score > best_score) {
			best = d;
			best_score = score;
		}
	}
	return best;
}
