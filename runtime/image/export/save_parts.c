/*
 * Planning the files of a saved archive. See save.h.
 *
 * The archive has the blobs and the index of an OCI layout (image-layout.md in the OCI image
 * specification 1.1), plus manifest.json and repositories (Docker image specification 1.2).
 */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/limits/image.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/layer/layer.h"
#include "runtime/image/format/image_json.h"
#include "runtime/image/format/oci_document.h"
#include "runtime/image/export/save_impl.h"

static const struct field saved_item_fields[] = {
	FIELD_STR(struct saved_item, 0, config, "Config", 0),
	FIELD_STRS(struct saved_item, 0, repo_tags, "RepoTags", FIELD_NULL),
	FIELD_STRS(struct saved_item, 0, layers, "Layers", 0),
};
TABLE_DEFINE(saved_item, saved_item_fields);

static const struct field saved_items_fields[] = {
	FIELD_LIST(struct saved_items, 0, list, "", 0, saved_item),
};
TABLE_DEFINE(saved_items, saved_items_fields, .transparent = true);

/* The legacy file "repositories": {"busybox":{"latest":"<top layer>"}}. */
struct saved_tags {
	struct strmap tags;
};
static const struct field saved_tags_fields[] = {
	FIELD_STRMAP(struct saved_tags, 0, tags, "", 0),
};
static TABLE_DEFINE(saved_tags, saved_tags_fields, .transparent = true);

struct saved_repositories {
	MAP_OF(struct saved_tags) names;
};
static const struct field saved_repositories_fields[] = {
	FIELD_MAP(struct saved_repositories, 0, names, "", 0, saved_tags),
};
static TABLE_DEFINE(saved_repositories, saved_repositories_fields, .transparent = true);

struct making {
	struct image_store *store;
	struct saved_parts *ret;
	struct strmap blobs; /* the digests that were already added */
	struct oci_document index;
	struct saved_items items;
	struct saved_repositories repositories;
	struct err *e;
};

static const char *hex_of(const char *digest)
{
	return digest + strlen("sha256:");
}

/* Takes ownership of `text`. */
static void part_text(struct making *m, const char *name, char *text, size_t n)
{
	struct saved_part *part = LIST_ADD(&m->ret->list);

	part->name = xstrdup(name);
	part->text = text;
	part->size = n;
}

static int part_table(struct making *m, const char *name, const struct table *t, const void *value)
{
	struct buf json = BUF_INIT(LIMIT_ARCHIVE_CONFIGS);

	if (json_write(t, value, &json) < 0) {
		buf_done(&json);
		return err_set(m->e, -EMSGSIZE, "the archive's %s is larger than %u bytes", name,
			       LIMIT_ARCHIVE_CONFIGS);
	}
	part_text(m, name, json.p, json.len);
	return 0;
}

/* Adds a copy of `text` as a blob, unless the archive already has it. */
static void part_blob(struct making *m, const char *digest, const char *text, size_t n)
{
	auto_free char *name = xasprintf(SAVED_BLOBS "%s", hex_of(digest));

	if (strmap_get(&m->blobs, digest))
		return;
	strmap_set(&m->blobs, digest, "");
	part_text(m, name, xmemdup(text, n), n);
}

/* Determines a layer's stored form, and adds it unless the archive already has it. */
static int part_layer(struct making *m, struct saved_layer *layer)
{
	char name[LAYER_NAME_MAX];
	struct saved_part *part;
	auto_close int dir = -1;
	int rc;

	LIST_EACH (known, &m->ret->list) {
		if (!known->text && known->layer.n == layer->n) {
			layer->stored = known->layer.stored;
			return 0;
		}
	}
	store_layer_name(layer->n, name);
	dir = openat(m->store->layers_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (dir < 0)
		return err_sys(m->e, "cannot open layer %s", layer->diff_id);
	rc = layer_stored(dir, layer->diff_id, &layer->stored, m->e);
	if (rc < 0)
		return err_wrap(m->e, "layer %s", layer->diff_id);
	/* The same blob may occur on top of different parents. */
	if (strmap_get(&m->blobs, layer->stored.digest))
		return 0;
	strmap_set(&m->blobs, layer->stored.digest, "");
	part = LIST_ADD(&m->ret->list);
	part->name = xasprintf(SAVED_BLOBS "%s", hex_of(layer->stored.digest));
	part->size = layer->stored.size;
	part->layer = *layer;
	return 0;
}

static void descriptor_set(struct oci_descriptor *d, const char *type, const char *digest,
			   uint64_t size)
{
	d->media_type = xstrdup(type);
	d->digest = xstrdup(digest);
	d->size = (int64_t)size;
}

/* Returns whether the stored manifest lists the blobs that we write, so that it can be reused. */
static bool manifest_fits(const struct saved_image *image)
{
	struct oci_document is = {0};
	bool fits;

	if (!image->manifest ||
	    image_json_read(&oci_document_table, image->manifest, image->manifest_n, &is, NULL) < 0)
		return false;
	fits = is.layers.n == image->layers.n;
	for (size_t i = 0; fits && i < is.layers.n; i++)
		fits = strcmp(is.layers.v[i].digest, image->layers.v[i].stored.digest) == 0;
	table_done(&oci_document_table, &is);
	return fits;
}

static int manifest_make(struct making *m, struct saved_image *image, struct buf *ret)
{
	struct oci_document manifest = {.schema_version = 2,
					.media_type = xstrdup(OCI_MANIFEST_TYPE)};
	int rc = 0;

	manifest.config = xcalloc(1, sizeof *manifest.config);
	descriptor_set(manifest.config, OCI_CONFIG_TYPE, image->id, image->config_n);
	for (size_t i = 0; rc == 0 && i < image->layers.n; i++) {
		struct saved_layer *layer = &image->layers.v[i];
		const char *compression;
		auto_free char *type = NULL;

		rc = part_layer(m, layer);
		if (rc < 0)
			break;
		compression = layer->stored.compression;
		type = xasprintf(OCI_LAYER_TYPE "%s%s", *compression ? "+" : "", compression);
		descriptor_set(LIST_ADD(&manifest.layers), type, layer->stored.digest,
			       layer->stored.size);
	}
	if (rc == 0 && manifest_fits(image))
		rc = buf_add(ret, image->manifest, image->manifest_n);
	else if (rc == 0)
		rc = json_write(&oci_document_table, &manifest, ret);
	table_done(&oci_document_table, &manifest);
	return rc;
}

void saved_index_add(struct oci_document *index, const struct oci_descriptor *entry,
		     const struct strs *names)
{
	for (size_t i = 0; i < MAX_OF(names->n, (size_t)1); i++) {
		struct oci_descriptor *d = LIST_ADD(&index->manifests);

		table_copy(&oci_descriptor_table, d, entry);
		if (i == names->n)
			continue;
		strmap_set(&d->annotations, OCI_NAME_WHOLE, names->v[i]);
		strmap_set(&d->annotations, OCI_NAME_REF, strrchr(names->v[i], ':') + 1);
	}
}

static void item_add(struct making *m, const struct saved_image *image)
{
	struct saved_item *item = LIST_ADD(&m->items.list);

	item->config = xasprintf(SAVED_BLOBS "%s", hex_of(image->id));
	LIST_EACH (layer, &image->layers) {
		auto_free char *name = xasprintf(SAVED_BLOBS "%s", hex_of(layer->stored.digest));

		strs_add(&item->layers, name);
	}
	STRS_EACH (name, &image->names) {
		auto_ref ref = {0};
		auto_free char *shown = NULL, *repository = NULL;

		if (image_ref_parse(name, &ref, NULL) < 0)
			continue;
		shown = image_ref_familiar(&ref);
		repository = image_ref_familiar_name(&ref);
		strs_add(&item->repo_tags, shown);
		if (image->layers.n)
			strmap_set(&MAP_PUT(&m->repositories.names, repository)->tags, ref.tag,
				   hex_of(image->layers.v[image->layers.n - 1].diff_id));
	}
}

static int image_add(struct making *m, struct saved_image *image)
{
	auto_buf manifest = BUF_INIT(LIMIT_IMAGE_CONFIG);
	struct oci_descriptor entry = {0};
	char digest[DIGEST_TEXT_LEN + 1];
	int rc = manifest_make(m, image, &manifest);

	if (rc < 0)
		return rc;
	part_blob(m, image->id, image->config, image->config_n);
	digest_of(manifest.p, manifest.len, digest);
	part_blob(m, digest, manifest.p, manifest.len);
	descriptor_set(&entry, OCI_MANIFEST_TYPE, digest, manifest.len);
	saved_index_add(&m->index, &entry, &image->names);
	table_done(&oci_descriptor_table, &entry);
	item_add(m, image);
	return 0;
}

int saved_parts_make(struct image_store *store, struct saved_images *images,
		     struct saved_parts *ret, struct err *e)
{
	static const char version[] = SAVED_LAYOUT_VERSION;
	struct making m = {.store = store, .ret = ret, .e = e};
	int rc = 0;

	*ret = (struct saved_parts){0};
	m.index.schema_version = 2;
	m.index.media_type = xstrdup(OCI_INDEX_TYPE);
	for (size_t i = 0; rc == 0 && i < images->list.n; i++)
		rc = image_add(&m, &images->list.v[i]);
	if (rc == 0)
		rc = part_table(&m, "index.json", &oci_document_table, &m.index);
	if (rc == 0)
		rc = part_table(&m, "manifest.json", &saved_items_table, &m.items);
	if (rc == 0)
		part_text(&m, "oci-layout", xstrdup(version), sizeof version - 1);
	if (rc == 0 && m.repositories.names.n)
		rc = part_table(&m, "repositories", &saved_repositories_table, &m.repositories);
	strmap_done(&m.blobs);
	table_done(&oci_document_table, &m.index);
	table_done(&saved_items_table, &m.items);
	table_done(&saved_repositories_table, &m.repositories);
	return rc;
}

void saved_parts_done(struct saved_parts *parts)
{
	LIST_EACH (part, &parts->list) {
		free(part->name);
		free(part->text);
	}
	free(parts->list.v);
	*parts = (struct saved_parts){0};
}
