/*
 * The decoders for zstd, bzip2 and xz. See decoder.h.
 *
 * zstd and xz keep as much history as the stream's header asks for, up to LIMIT_TAR_WINDOW_LOG.
 * bzip2 never needs more than 4 MB.
 */
#include "runtime/image/layer/decoder.h"

#include <bzlib.h>
#include <lzma.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "base/limits/tar.h"
#include "base/mem.h"

#define WINDOW_MAX (1u << LIMIT_TAR_WINDOW_LOG)
#define XZ_STATE_MAX (1u << 20) /* bytes that liblzma needs in addition to the history */

const struct decoder *decoder_of(enum tar_compression compression)
{
	static const struct decoder *const decoders[] = {
		[TAR_GZIP] = &decoder_gzip,
		[TAR_ZSTD] = &decoder_zstd,
		[TAR_BZIP2] = &decoder_bzip2,
		[TAR_XZ] = &decoder_xz,
	};

	return decoders[compression];
}

int decoder_corrupt(const char *why, struct err *e)
{
	return err_set(e, -EBADMSG, "the compressed data is corrupt: %s", why);
}

void decoding_advance(struct decoding *d, size_t left)
{
	d->in += d->in_n - left;
	d->in_n = left;
}

static int window_too_large(const char *format, struct err *e)
{
	return err_set(e, -EMSGSIZE,
		       "cannot decompress the %s data: it needs more than %u MiB of memory; "
		       "compress it with a smaller window",
		       format, WINDOW_MAX >> 20);
}

static int out_of_memory(const char *format, struct err *e)
{
	return err_code(e, -ENOMEM, "cannot decompress the %s data", format);
}

/* ---- zstd ---- */

static void *zstd_create(void)
{
	ZSTD_DCtx *s = ZSTD_createDCtx();

	if (!s)
		abort();
	(void)ZSTD_DCtx_setParameter(s, ZSTD_d_windowLogMax, LIMIT_TAR_WINDOW_LOG);
	return s;
}

static int zstd_run(void *state, struct decoding *d, struct err *e)
{
	ZSTD_inBuffer in = {.src = d->in, .size = d->in_n};
	ZSTD_outBuffer out = {.dst = d->out, .size = d->out_max};
	size_t rc = ZSTD_decompressStream(state, &out, &in);

	d->out_n = out.pos;
	if (ZSTD_getErrorCode(rc) == ZSTD_error_frameParameter_windowTooLarge)
		return window_too_large("zstd", e);
	if (ZSTD_getErrorCode(rc) == ZSTD_error_memory_allocation)
		return out_of_memory("zstd", e);
	if (ZSTD_isError(rc))
		return decoder_corrupt(ZSTD_getErrorName(rc), e);
	decoding_advance(d, in.size - in.pos);
	d->within = rc != 0;
	return 0;
}

static void zstd_destroy(void *state)
{
	(void)ZSTD_freeDCtx(state);
}

const struct decoder decoder_zstd = {zstd_create, zstd_run, zstd_destroy};

/* ---- bzip2 ---- */

static void *bzip2_create(void)
{
	return xcalloc(1, sizeof(bz_stream));
}

static int bzip2_run(void *state, struct decoding *d, struct err *e)
{
	bz_stream *s = state;
	int rc;

	if (!d->within && BZ2_bzDecompressInit(s, 0, 0) != BZ_OK)
		return out_of_memory("bzip2", e);
	s->next_in = (char *)d->in;
	s->avail_in = (unsigned)d->in_n;
	s->next_out = (char *)d->out;
	s->avail_out = (unsigned)d->out_max;
	rc = BZ2_bzDecompress(s);
	d->out_n = d->out_max - s->avail_out;
	if (rc == BZ_MEM_ERROR)
		return out_of_memory("bzip2", e);
	if (rc != BZ_OK && rc != BZ_STREAM_END)
		return decoder_corrupt("invalid bzip2 stream", e);
	decoding_advance(d, s->avail_in);
	d->within = rc == BZ_OK;
	if (!d->within)
		(void)BZ2_bzDecompressEnd(s);
	return 0;
}

static void bzip2_destroy(void *state)
{
	(void)BZ2_bzDecompressEnd(state); /* does nothing between streams */
	free(state);
}

const struct decoder decoder_bzip2 = {bzip2_create, bzip2_run, bzip2_destroy};

/* ---- xz ---- */

static void *xz_create(void)
{
	lzma_stream *s = xcalloc(1, sizeof *s);

	if (lzma_stream_decoder(s, WINDOW_MAX + XZ_STATE_MAX, LZMA_CONCATENATED) != LZMA_OK)
		abort();
	return s;
}

static int xz_run(void *state, struct decoding *d, struct err *e)
{
	lzma_stream *s = state;
	lzma_ret rc;

	s->next_in = d->in;
	s->avail_in = d->in_n;
	s->next_out = d->out;
	s->avail_out = d->out_max;
	rc = lzma_code(s, d->in_n ? LZMA_RUN : LZMA_FINISH);
	d->out_n = d->out_max - s->avail_out;
	if (rc == LZMA_MEMLIMIT_ERROR)
		return window_too_large("xz", e);
	if (rc == LZMA_MEM_ERROR)
		return out_of_memory("xz", e);
	if (rc != LZMA_OK && rc != LZMA_STREAM_END)
		return decoder_corrupt("invalid xz stream", e);
	decoding_advance(d, s->avail_in);
	d->within = rc == LZMA_OK;
	return 0;
}

static void xz_destroy(void *state)
{
	lzma_end(state);
	free(state);
}

const struct decoder decoder_xz = {xz_create, xz_run, xz_destroy};
