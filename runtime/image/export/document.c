/*
 * Writing the manifests and indexes of outgoing images. See document.h.
 */
#include "runtime/image/export/document.h"

#include <string.h>

#include "base/limits/image.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/format/image_json.h"

#define DOCKER_MANIFEST "application/vnd.docker.distribution.manifest.v2+json"
#define DOCKER_INDEX "application/vnd.docker.distribution.manifest.list.v2+json"
#define DOCKER_CONFIG "application/vnd.docker.container.image.v1+json"
#define DOCKER_LAYER "application/vnd.docker.image.rootfs.diff.tar"

void document_done(struct document *d)
{
	free(TAKE_PTR(d->text));
	table_done(&oci_descriptor_table, &d->descriptor);
}

void document_set(struct document *d, const char *type, const char *text)
{
	char digest[DIGEST_TEXT_LEN + 1];

	digest_of(text, strlen(text), digest);
	d->text = xstrdup(text);
	d->descriptor = (struct oci_descriptor){.media_type = xstrdup(type),
						.digest = xstrdup(digest),
						.size = (int64_t)strlen(text)};
}

/* Appends the annotations, if there are any, and ends the document. */
static int document_end(struct buf *text, const char *type, const struct strmap *annotations,
			struct document *ret, struct err *e)
{
	LIST_EACH (a, annotations) {
		(void)buf_adds(text, a == annotations->v ? ",\"annotations\":{" : ",");
		(void)json_quote(text, a->key, strlen(a->key));
		(void)buf_addc(text, ':');
		(void)json_quote(text, a->value, strlen(a->value));
	}
	if (buf_adds(text, annotations->n ? "}}" : "}") < 0)
		return err_set(e, -EMSGSIZE, "the manifest would be larger than %u bytes",
			       LIMIT_IMAGE_CONFIG);
	document_set(ret, type, buf_text(text));
	return 0;
}

static void descriptor_write(struct buf *text, const char *type, uint64_t size, const char *digest)
{
	(void)buf_addf(text, "{\"mediaType\":\"%s\",\"size\":%llu,\"digest\":\"%s\"}", type,
		       (unsigned long long)size, digest);
}

int document_manifest(const struct outgoing_image *image, const struct outgoing_blob *blobs,
		      struct document *ret, struct err *e)
{
	static const char *const layer_types[][2] = {
		[LAYER_GZIP] = {DOCKER_LAYER ".gzip", OCI_LAYER_TYPE "+gzip"},
		[LAYER_ZSTD] = {NULL, OCI_LAYER_TYPE "+zstd"},
		[LAYER_UNCOMPRESSED] = {DOCKER_LAYER, OCI_LAYER_TYPE},
	};
	const struct image_style *style = &image->style;
	bool oci = style->oci || style->manifest.n || style->descriptor.n || style->index.n;
	auto_buf text = BUF_INIT(LIMIT_IMAGE_CONFIG);
	const char *type, *config_type = image->config_type;

	for (size_t i = 0; i < image->layers.n; i++)
		oci = oci || blobs[i].compression == LAYER_ZSTD;
	type = oci ? OCI_MANIFEST_TYPE : DOCKER_MANIFEST;
	if (!config_type)
		config_type = oci ? OCI_CONFIG_TYPE : DOCKER_CONFIG;
	(void)buf_addf(&text, "{\"schemaVersion\":2,\"mediaType\":\"%s\",\"config\":", type);
	descriptor_write(&text, config_type, strlen(image->config), image->id);
	(void)buf_adds(&text, ",\"layers\":[");
	for (size_t i = 0; i < image->layers.n; i++) {
		(void)buf_adds(&text, i ? "," : "");
		descriptor_write(&text, layer_types[blobs[i].compression][oci], blobs[i].size,
				 blobs[i].digest);
	}
	(void)buf_addc(&text, ']');
	return document_end(&text, type, &style->manifest, ret, e);
}

void documents_done(struct documents *d)
{
	LIST_EACH (manifest, &d->manifests)
		document_done(manifest);
	free(d->manifests.v);
	document_done(&d->index);
	*d = (struct documents){0};
}

int documents_index(struct documents *d, const struct outgoing_item *item, struct err *e)
{
	const struct image_style *style = &item->images.v[0].style;
	auto_buf text = BUF_INIT(LIMIT_IMAGE_CONFIG);
	const char *type = DOCKER_INDEX;

	if (!style->indexed)
		return 0;
	LIST_EACH (manifest, &d->manifests)
		if (strcmp(manifest->descriptor.media_type, OCI_MANIFEST_TYPE) == 0)
			type = OCI_INDEX_TYPE;
	(void)buf_addf(&text, "{\"schemaVersion\":2,\"mediaType\":\"%s\",\"manifests\":[", type);
	for (size_t i = 0; i < d->manifests.n; i++) {
		const struct outgoing_image *image = &item->images.v[i];
		struct oci_descriptor entry = d->manifests.v[i].descriptor;
		struct image_platform platform = {0};

		(void)image_json_read(&image_platform_table, image->config, strlen(image->config),
				      &platform, NULL);
		entry.platform = &platform;
		entry.annotations = image->style.descriptor;
		(void)buf_adds(&text, i ? "," : "");
		(void)json_write(&oci_descriptor_table, &entry, &text);
		table_done(&image_platform_table, &platform);
	}
	(void)buf_addc(&text, ']');
	return document_end(&text, type, &style->index, &d->index, e);
}

const struct document *documents_top(const struct documents *d)
{
	return d->index.text ? &d->index : &d->manifests.v[0];
}
