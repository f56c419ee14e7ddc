/*
 * Compressing a layer with gzip. See pack.h.
 *
 * isa-l deflates several times faster than zlib, and its output is only a few percent larger.
 */
#include "runtime/image/layer/pack.h"

#include <isa-l/igzip_lib.h>

#include "base/file.h"
#include "runtime/image/format/digest.h"

#define BLOCK (256u << 10)

struct packing {
	uint8_t tables[ISAL_DEF_LVL3_DEFAULT];
	uint8_t out[BLOCK];
	struct isal_zstream gzip;
	struct digest *digest;
	uint64_t size;
	int fd;
};

static int packing_flush(struct packing *w, struct err *e)
{
	size_t n = BLOCK - w->gzip.avail_out;
	int rc = file_write_bulk(w->fd, w->out, n);

	if (rc < 0)
		return err_code(e, rc, "cannot write the compressed layer");
	digest_add(w->digest, w->out, n);
	w->size += n;
	w->gzip.next_out = w->out;
	w->gzip.avail_out = BLOCK;
	return 0;
}

/* Compresses `n` bytes. `n` == 0 finishes the stream. */
static int packing_add(struct packing *w, const void *p, size_t n, struct err *e)
{
	w->gzip.next_in = n ? (uint8_t *)(uintptr_t)p : w->out;
	w->gzip.avail_in = (uint32_t)n;
	w->gzip.end_of_stream = n == 0;
	while (n ? w->gzip.avail_in > 0 : w->gzip.internal_state.state != ZSTATE_END) {
		int rc = isal_deflate(&w->gzip);

		if (rc != COMP_OK)
			return err_set(e, -EIO, "cannot compress the layer: isa-l error %d", rc);
		rc = w->gzip.avail_out == 0 || n == 0 ? packing_flush(w, e) : 0;
		if (rc < 0)
			return rc;
	}
	return 0;
}

static int packing_run(struct packing *w, struct layer_reader *tar, struct err *e)
{
	isal_deflate_init(&w->gzip);
	w->gzip.gzip_flag = IGZIP_GZIP;
	w->gzip.level = 3;
	w->gzip.level_buf = w->tables;
	w->gzip.level_buf_size = sizeof w->tables;
	w->gzip.next_out = w->out;
	w->gzip.avail_out = BLOCK;
	for (;;) {
		const void *p = NULL;
		ssize_t n = layer_reader_next(tar, &p, e);
		int rc = n < 0 ? (int)n : packing_add(w, p, (size_t)n, e);

		if (rc < 0 || n == 0)
			return rc;
	}
}

int layer_pack(int layer_dir, const char *diff_id, int fd, struct layer_stored *ret, struct err *e)
{
	auto_free struct packing *w = xcalloc(1, sizeof *w);
	auto_digest *digest = digest_new();
	struct layer_reader *tar;
	int rc = layer_reader_open(layer_dir, diff_id, &tar, e);

	if (rc < 0)
		return rc;
	w->fd = fd;
	w->digest = digest;
	rc = packing_run(w, tar, e);
	layer_reader_close(tar);
	if (rc < 0)
		return rc;
	*ret = (struct layer_stored){.size = w->size, .compression = "gzip"};
	digest_end(digest, ret->digest);
	return 0;
}
