/*
 * Creating an image from a tar. See make.h.
 *
 * The tar is decompressed into the ingest directory, and then unpacked like any other layer.
 */
#include "runtime/image/store/make.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/limits/image.h"
#include "runtime/image/layer/blob.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/store/ingest.h"
#include "runtime/image/store/store_impl.h"

#define LAYER_FILE "layer.tar"

struct making {
	const struct image_make *make;
	struct ingest *in;
	char chain[DIGEST_TEXT_LEN + 1];
	int64_t top; /* the number of the top layer so far */
	struct err *e;
};

/* Writes and hashes the decompressed tar. */
static int layer_stage(int from, int dir, char ret_digest[DIGEST_TEXT_LEN + 1], struct err *e)
{
	auto_close int to = openat(dir, LAYER_FILE, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	auto_digest *digest = digest_new();
	auto_blob *blob = NULL;
	uint64_t total = 0;
	const void *p;
	ssize_t n;

	if (to < 0)
		return err_sys(e, "cannot create a file for the layer");
	n = blob_open_file(from, false, &blob, e);
	while (n >= 0 && (n = blob_next(blob, &p, e)) > 0) {
		int rc;

		total += (uint64_t)n;
		if (total > (uint64_t)LIMIT_LAYER_BYTES)
			return err_set(e, -EMSGSIZE, "the archive is larger than %lld bytes",
				       LIMIT_LAYER_BYTES);
		digest_add(digest, p, (size_t)n);
		rc = file_write_sparse(to, p, (size_t)n);
		if (rc < 0)
			return err_code(e, rc, "cannot write the layer");
	}
	digest_end(digest, ret_digest);
	return (int)n;
}

/* Checks that the base layers exist, and pins them. */
static int layers_below(struct making *m, struct strs *diff_ids)
{
	const struct strs *below = m->make->below;
	int rc = 0;

	for (size_t i = 0; rc == 0 && below && i < below->n; i++) {
		int has;

		strs_add(diff_ids, below->v[i]);
		ingest_chain(m->chain, below->v[i]);
		has = ingest_has(m->in, m->chain, &m->top, m->e);
		if (has == 0)
			has = err_set(m->e, -ENOENT, "layer %s of the container's image is missing",
				      below->v[i]);
		rc = has < 0 ? has : 0;
	}
	return rc;
}

static int layer_on_top(struct making *m, struct strs *diff_ids)
{
	char digest[DIGEST_TEXT_LEN + 1];
	const struct ingest_blob blob = {
		.dir = ingest_dir(m->in), .file = LAYER_FILE, .digest = digest, .holes = true};
	int rc = layer_stage(m->make->layer, blob.dir, digest, m->e);

	if (rc < 0)
		return rc;
	strs_add(diff_ids, digest);
	ingest_chain(m->chain, digest);
	return ingest_layer(m->in, m->chain, digest, m->top, &blob, &m->top, m->e);
}

static int name_whole(const char *name, struct strs *ret, struct err *e)
{
	auto_ref ref = {0};
	auto_free char *text = NULL;
	int rc = name ? image_ref_parse(name, &ref, e) : 0;

	if (!name || rc < 0)
		return rc;
	if (ref.digest)
		return err_set(e, -EINVAL,
			       "the name of a new image cannot have a digest: \"%.200s\"", name);
	image_ref_default_tag(&ref);
	text = image_ref_text(&ref);
	strs_add(ret, text);
	return 0;
}

static int making_publish(struct making *m, char ret[DIGEST_TEXT_LEN + 1])
{
	const struct image_config *config = m->make->config;
	auto_buf text = BUF_INIT(LIMIT_IMAGE_CONFIG);
	struct image_config read = {0};
	struct strs names = {0};
	struct ingest_image image = {
		.id = ret, .created_ns = config->created_ns, .names = &names, .layer = m->top};
	int rc = name_whole(m->make->name, &names, m->e);

	if (rc == 0 && json_write(&image_config_table, config, &text) < 0)
		rc = err_set(m->e, -EMSGSIZE, "the image configuration is larger than %u bytes",
			     LIMIT_IMAGE_CONFIG);
	/* Apply the checks that a later load of this image would apply. */
	if (rc == 0)
		rc = image_config_read(text.p, text.len, &read, m->e);
	if (rc == 0) {
		table_done(&image_config_table, &read);
		digest_of(text.p, text.len, ret);
		image.config_text = text.p;
		image.config_n = text.len;
		rc = ingest_publish(m->in, &image, 1, m->e);
	}
	strs_done(&names);
	return rc;
}

int image_make(struct image_store *store, const struct image_make *make,
	       char ret[DIGEST_TEXT_LEN + 1], struct err *e)
{
	struct making m = {.make = make, .e = e};
	struct image_rootfs *rootfs = &make->config->rootfs;
	int rc = ingest_open(store, &m.in, e);

	if (rc < 0)
		return rc;
	str_set(&rootfs->type, "layers");
	rc = layers_below(&m, &rootfs->diff_ids);
	if (rc == 0 && make->layer >= 0)
		rc = layer_on_top(&m, &rootfs->diff_ids);
	if (rc == 0)
		rc = making_publish(&m, ret);
	ingest_close(m.in);
	return rc == -ENOSPC ? err_wrap(e, "no space left for the image in %s", store->root) : rc;
}
