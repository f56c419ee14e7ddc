/*
 * Writing an outgoing item as a tar of an OCI layout. See layout.h.
 *
 * Each layer is sent as soon as it is compressed, so that only one needs temporary space.
 */
#include "runtime/image/export/layout.h"

#include <string.h>
#include <unistd.h>

#include "base/limits/image.h"
#include "base/tar/tar.h"
#include "runtime/image/export/save_impl.h"

#define BLOCK (256u << 10)

struct layout {
	struct outgoing *outgoing;
	const struct layout_options *options;
	struct strmap written;   /* the digests of the blobs so far */
	struct saved_item entry; /* for manifest.json */
	struct err *e;
};

static int layout_add(struct layout *l, const void *p, size_t n)
{
	return n ? l->options->write(l->options->arg, p, n, l->e) : 0;
}

static int layout_zeros(struct layout *l, size_t n)
{
	static const char zeros[TAR_END];

	return layout_add(l, zeros, n);
}

static int layout_header(struct layout *l, const char *name, enum tar_type type, uint64_t size)
{
	const struct tar_member m = {.name = name,
				     .type = type,
				     .mode = type == TAR_DIRECTORY ? 0755 : 0644,
				     .size = (int64_t)size};
	auto_buf header = BUF_INIT(4 * TAR_BLOCK);

	(void)tar_header_write(&m, &header);
	return layout_add(l, header.p, header.len);
}

static int layout_text(struct layout *l, const char *name, const char *text)
{
	size_t n = strlen(text);
	int rc = layout_header(l, name, TAR_FILE, n);

	if (rc == 0)
		rc = layout_add(l, text, n);
	return rc < 0 ? rc : layout_zeros(l, tar_padding(n));
}

static int layout_table(struct layout *l, const char *name, const struct table *t, const void *obj)
{
	auto_buf text = BUF_INIT(LIMIT_IMAGE_CONFIG);

	if (json_write(t, obj, &text) < 0)
		return err_set(l->e, -EMSGSIZE, "the archive's %s is larger than %u bytes", name,
			       LIMIT_IMAGE_CONFIG);
	return layout_text(l, name, buf_text(&text));
}

static char *blob_name(const char *digest)
{
	return xasprintf(SAVED_BLOBS "%s", digest + strlen("sha256:"));
}

/* Returns true the first time that it is called with a digest. */
static bool layout_lacks(struct layout *l, const char *digest)
{
	if (strmap_get(&l->written, digest))
		return false;
	strmap_set(&l->written, digest, "");
	return true;
}

static int layout_text_blob(struct layout *l, const char *digest, const char *text)
{
	auto_free char *name = blob_name(digest);

	return layout_lacks(l, digest) ? layout_text(l, name, text) : 0;
}

static int layout_file_blob(struct layout *l, const char *name, const struct outgoing_blob *blob)
{
	auto_free char *block = xmalloc(BLOCK);
	int rc = layout_header(l, name, TAR_FILE, blob->size);

	for (uint64_t at = 0; rc == 0 && at < blob->size;) {
		ssize_t n = pread(blob->fd, block, MIN_OF(blob->size - at, BLOCK), (off_t)at);

		if (n <= 0)
			return err_code(l->e, n < 0 ? -errno : -EIO, "cannot read blob %s",
					blob->digest);
		at += (uint64_t)n;
		rc = layout_add(l, block, (size_t)n);
	}
	return rc < 0 ? rc : layout_zeros(l, tar_padding(blob->size));
}

static int layout_layer(struct layout *l, const struct outgoing_image *image, size_t at,
			struct outgoing_blob *ret)
{
	auto_free char *name = NULL;
	int rc = outgoing_blob_open(l->outgoing, &image->layers.v[at], &image->style,
				    l->options->cancel, ret, l->e);

	if (rc < 0)
		return rc;
	name = blob_name(ret->digest);
	strs_add(&l->entry.layers, name);
	if (layout_lacks(l, ret->digest))
		rc = layout_file_blob(l, name, ret);
	fd_close_at(&ret->fd);
	return rc;
}

static int layout_image(struct layout *l, const struct outgoing_image *image, struct document *ret)
{
	auto_free struct outgoing_blob *blobs = xcalloc(image->layers.n + 1, sizeof *blobs);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < image->layers.n; i++)
		rc = layout_layer(l, image, i, &blobs[i]);
	if (rc == 0)
		rc = layout_text_blob(l, image->id, image->config);
	if (rc == 0)
		rc = document_manifest(image, blobs, ret, l->e);
	return rc < 0 ? rc : layout_text_blob(l, ret->descriptor.digest, ret->text);
}

static int layout_index(struct layout *l, const struct document *top)
{
	struct oci_document index = {.schema_version = 2, .media_type = xstrdup(OCI_INDEX_TYPE)};
	struct oci_descriptor entry = top->descriptor;
	int rc;

	entry.annotations = *l->options->annotations;
	saved_index_add(&index, &entry, l->options->names);
	rc = layout_table(l, "index.json", &oci_document_table, &index);
	table_done(&oci_document_table, &index);
	return rc;
}

static int layout_docker(struct layout *l, const struct outgoing_image *image)
{
	const struct saved_items items = {{&l->entry, 1}};

	l->entry.config = blob_name(image->id);
	STRS_EACH (name, l->options->names) {
		auto_ref ref = {0};
		auto_free char *shown = NULL;

		if (image_ref_parse(name, &ref, l->e) < 0)
			return -EINVAL;
		shown = image_ref_familiar(&ref);
		strs_add(&l->entry.repo_tags, shown);
	}
	return layout_table(l, "manifest.json", &saved_items_table, &items);
}

int layout_write(struct outgoing *o, const struct layout_options *options, struct documents *ret,
		 struct err *e)
{
	struct layout l = {.outgoing = o, .options = options, .e = e};
	size_t n;
	const struct outgoing_item *item = outgoing_items(o, &n);
	int rc = layout_header(&l, "blobs/", TAR_DIRECTORY, 0);

	if (rc == 0)
		rc = layout_header(&l, SAVED_BLOBS, TAR_DIRECTORY, 0);
	for (size_t i = 0; rc == 0 && i < item->images.n; i++)
		rc = layout_image(&l, &item->images.v[i], LIST_ADD(&ret->manifests));
	if (rc == 0)
		rc = documents_index(ret, item, e);
	if (rc == 0 && ret->index.text)
		rc = layout_text_blob(&l, ret->index.descriptor.digest, ret->index.text);
	if (rc == 0)
		rc = layout_index(&l, documents_top(ret));
	if (rc == 0 && options->docker)
		rc = layout_docker(&l, &item->images.v[0]);
	if (rc == 0)
		rc = layout_text(&l, "oci-layout", SAVED_LAYOUT_VERSION);
	if (rc == 0)
		rc = layout_zeros(&l, TAR_END);
	table_done(&saved_item_table, &l.entry);
	strmap_done(&l.written);
	return rc;
}
