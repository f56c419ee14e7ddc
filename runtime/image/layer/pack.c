/*
 * Compressing a layer. See pack.h.
 *
 * isa-l deflates several times faster than zlib, and its output is only a few percent larger.
 */
#include "runtime/image/layer/pack.h"

#include <isa-l/igzip_lib.h>
#include <zstd.h>

#include "base/file.h"
#include "runtime/image/format/digest.h"

#define BLOCK (256u << 10)
/* BuildKit's highest level. Those above it need up to 700 MB for each layer. */
#define ZSTD_LEVEL_MAX 11

const char *const layer_compression_names[] = {"gzip", "zstd", "uncompressed"};

struct packing {
	/* Compresses `n` bytes. `n` == 0 finishes the stream. */
	int (*add)(struct packing *w, const void *p, size_t n, struct err *e);
	uint8_t tables[ISAL_DEF_LVL3_DEFAULT];
	uint8_t out[BLOCK];
	struct isal_zstream gzip;
	ZSTD_CCtx *zstd;
	struct digest *digest;
	uint64_t size;
	int fd;
};

static int packing_write(struct packing *w, const void *p, size_t n, struct err *e)
{
	int rc = n ? file_write_bulk(w->fd, p, n) : 0;

	if (rc < 0)
		return err_code(e, rc, "cannot write the compressed layer");
	digest_add(w->digest, p, n);
	w->size += n;
	return 0;
}

static int packing_gzip(struct packing *w, const void *p, size_t n, struct err *e)
{
	w->gzip.next_in = n ? (uint8_t *)(uintptr_t)p : w->out;
	w->gzip.avail_in = (uint32_t)n;
	w->gzip.end_of_stream = n == 0;
	while (n ? w->gzip.avail_in > 0 : w->gzip.internal_state.state != ZSTATE_END) {
		int rc = isal_deflate(&w->gzip);

		if (rc != COMP_OK)
			return err_set(e, -EIO, "cannot compress the layer: isa-l error %d", rc);
		if (w->gzip.avail_out > 0 && n > 0)
			continue;
		rc = packing_write(w, w->out, BLOCK - w->gzip.avail_out, e);
		if (rc < 0)
			return rc;
		w->gzip.next_out = w->out;
		w->gzip.avail_out = BLOCK;
	}
	return 0;
}

static int packing_zstd(struct packing *w, const void *p, size_t n, struct err *e)
{
	ZSTD_inBuffer in = {p, n, 0};
	size_t left;
	int rc;

	do {
		ZSTD_outBuffer out = {w->out, BLOCK, 0};

		left = ZSTD_compressStream2(w->zstd, &out, &in, n ? ZSTD_e_continue : ZSTD_e_end);
		if (ZSTD_isError(left))
			return err_set(e, -EIO, "cannot compress the layer: %s",
				       ZSTD_getErrorName(left));
		rc = packing_write(w, w->out, out.pos, e);
	} while (rc == 0 && (n ? in.pos < in.size : left > 0));
	return rc;
}

static void packing_init(struct packing *w, const struct pack_options *options)
{
	const int64_t *level = options->level;

	switch (options->compression) {
	case LAYER_GZIP:
		w->add = packing_gzip;
		isal_deflate_init(&w->gzip);
		w->gzip.gzip_flag = IGZIP_GZIP;
		w->gzip.level = level && *level < ISAL_DEF_MAX_LEVEL ? (uint32_t)*level
								     : ISAL_DEF_MAX_LEVEL;
		w->gzip.level_buf = w->tables;
		w->gzip.level_buf_size = sizeof w->tables;
		w->gzip.next_out = w->out;
		w->gzip.avail_out = BLOCK;
		break;
	case LAYER_ZSTD:
		w->add = packing_zstd;
		w->zstd = ZSTD_createCCtx();
		if (!w->zstd)
			abort();
		if (level)
			(void)ZSTD_CCtx_setParameter(w->zstd, ZSTD_c_compressionLevel,
						     (int)MIN_OF(*level, ZSTD_LEVEL_MAX));
		break;
	case LAYER_UNCOMPRESSED:
		w->add = packing_write;
		break;
	}
}

static int packing_run(struct packing *w, struct layer_reader *tar, struct cancel *cancel,
		       struct err *e)
{
	for (;;) {
		const void *p = NULL;
		ssize_t n = layer_reader_next(tar, &p, e);
		int rc = n < 0 ? (int)n : cancel_check(cancel, e);

		if (rc == 0)
			rc = w->add(w, p, (size_t)n, e);
		if (rc < 0 || n == 0)
			return rc;
	}
}

int layer_pack(int layer_dir, const char *diff_id, const struct pack_options *options, int fd,
	       struct layer_stored *ret, struct err *e)
{
	auto_free struct packing *w = xcalloc(1, sizeof *w);
	auto_digest *digest = digest_new();
	struct layer_reader *tar;
	int rc = layer_reader_open(layer_dir, diff_id, &tar, e);

	if (rc < 0)
		return rc;
	w->fd = fd;
	w->digest = digest;
	packing_init(w, options);
	rc = packing_run(w, tar, options->cancel, e);
	(void)ZSTD_freeCCtx(w->zstd);
	layer_reader_close(tar);
	if (rc < 0)
		return rc;
	*ret = (struct layer_stored){.size = w->size, .compression = ""};
	if (options->compression != LAYER_UNCOMPRESSED)
		ret->compression = layer_compression_names[options->compression];
	digest_end(digest, ret->digest);
	return 0;
}
