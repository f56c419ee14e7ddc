/*
 * Reading the layers of an offer in their stored form. See offer.h.
 */
#include <fcntl.h>
#include <string.h>

#include "runtime/image/layer/layer.h"
#include "runtime/image/export/offer.h"
#include "runtime/image/store/store_impl.h"

struct offer_layer {
	struct image_store *store;
	int64_t n; /* the number of the pinned layer, or 0 */
	int dir;
	struct layer_stored stored;
	int blob;                 /* the compressed blob, or -1 */
	struct layer_reader *tar; /* used otherwise; it cannot seek */
	uint64_t skip;
	const char *piece; /* the unread rest of the tar's current chunk */
	size_t piece_n;
};

#define OFFER_LAYER_INIT(s) ((struct offer_layer){.store = (s), .dir = -1, .blob = -1})

static void offer_layer_done(struct offer_layer *l)
{
	layer_reader_close(l->tar);
	fd_close_at(&l->blob);
	fd_close_at(&l->dir);
	if (l->n)
		layer_unpin(l->store, l->n);
}

static int offer_layer_find(struct offer_layer *l, const struct strs *diff_ids, size_t at,
			    struct err *e)
{
	char chain[DIGEST_TEXT_LEN + 1] = "", name[LAYER_NAME_MAX];
	int64_t n;
	int rc;

	if (at >= diff_ids->n)
		return err_set(e, -EINVAL, "the image has no layer %zu", at);
	for (size_t i = 0; i <= at; i++)
		ingest_chain(chain, diff_ids->v[i]);
	rc = layer_find(l->store, chain, &n, e);
	if (rc <= 0)
		return rc < 0 ? rc
			      : err_set(e, -ENOENT, "the node does not have layer %s",
					diff_ids->v[at]);
	l->n = n;
	store_layer_name(n, name);
	l->dir = openat(l->store->layers_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (l->dir < 0)
		return err_sys(e, "cannot open layer %s", diff_ids->v[at]);
	return layer_stored(l->dir, diff_ids->v[at], &l->stored, e);
}

static int offer_blob_name(struct image_store *store, struct image_offer *o,
			   const struct strs *diff_ids, size_t at, struct err *e)
{
	CLEANUP(offer_layer_done) struct offer_layer l = OFFER_LAYER_INIT(store);
	int rc = offer_layer_find(&l, diff_ids, at, e);
	struct offer_blob *blob;

	if (rc < 0)
		return rc == -ENOENT && at < o->layers.n ? 0 : rc;
	blob = at < o->layers.n ? &o->layers.v[at] : LIST_ADD(&o->layers);
	str_set(&blob->digest, l.stored.digest);
	blob->size = (int64_t)l.stored.size;
	return 0;
}

int offer_layers_find(struct image_store *store, struct image_offer *o, struct err *e)
{
	struct image_config config = {0};
	int rc = image_config_read(o->config, strlen(o->config), &config, e);

	for (size_t at = 0; rc == 0 && at < config.rootfs.diff_ids.n; at++)
		rc = offer_blob_name(store, o, &config.rootfs.diff_ids, at, e);
	table_done(&image_config_table, &config);
	return rc;
}

static int offer_layer_begin(struct offer_layer *l, const struct image_offer *o, size_t at,
			     const char *digest, struct err *e)
{
	struct image_config config = {0};
	int rc = image_config_read(o->config, strlen(o->config), &config, e);

	if (rc < 0)
		return rc;
	rc = offer_layer_find(l, &config.rootfs.diff_ids, at, e);
	table_done(&image_config_table, &config);
	if (rc < 0)
		return rc;
	if (strcmp(l->stored.digest, digest) != 0)
		return err_set(e, -ENODATA, "the node stores layer %.80s in a different form",
			       digest);
	if (!str_is_set(l->stored.compression))
		return layer_reader_open(l->dir, digest, &l->tar, e);
	l->blob = openat(l->dir, "blob", O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
	if (l->blob < 0 || lseek(l->blob, (off_t)l->skip, SEEK_SET) < 0)
		return err_sys(e, "cannot open the blob of layer %s", digest);
	return 0;
}

int offer_layer_open(struct image_store *store, const struct image_offer *o, size_t at,
		     const char *digest, uint64_t from, struct offer_layer **ret, struct err *e)
{
	struct offer_layer *l = xmalloc(sizeof *l);
	int rc;

	*l = OFFER_LAYER_INIT(store);
	l->skip = from;
	rc = offer_layer_begin(l, o, at, digest, e);
	if (rc < 0)
		offer_layer_close(l);
	else
		*ret = l;
	return rc;
}

static ssize_t offer_tar_read(struct offer_layer *l, char *p, size_t max, struct err *e)
{
	size_t have = 0;

	while (have < max) {
		size_t n = MIN_OF(l->piece_n, l->skip ? l->skip : max - have);

		if (n == 0) {
			const void *next = NULL;
			ssize_t got = layer_reader_next(l->tar, &next, e);

			if (got <= 0)
				return got < 0 ? got : (ssize_t)have;
			l->piece = next;
			l->piece_n = (size_t)got;
		} else if (l->skip) {
			l->skip -= n;
		} else {
			memcpy(p + have, l->piece, n);
			have += n;
		}
		l->piece += n;
		l->piece_n -= n;
	}
	return (ssize_t)have;
}

ssize_t offer_layer_read(struct offer_layer *l, void *p, size_t max, struct err *e)
{
	ssize_t n;

	if (l->tar)
		return offer_tar_read(l, p, max, e);
	n = read(l->blob, p, max);
	return n < 0 ? err_sys(e, "cannot read the blob of layer %s", l->stored.digest) : n;
}

void offer_layer_close(struct offer_layer *l)
{
	offer_layer_done(l);
	if (l->n) /* its image may have been removed while it was pinned */
		store_collect_now(l->store);
	free(l);
}
