/*
 * Decompressing a layer blob. See blob.h.
 *
 * gzip is decoded with isa-l, which is about twice as fast as zlib, and zstd with libzstd. Both
 * read to the end of the file, because it may contain several concatenated streams.
 */
#include "runtime/image/layer/blob.h"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <archive.h>
#include <isa-l/igzip_lib.h>
#include <zstd.h>

#define BLOB_BLOCK (256u << 10)
#define MAGIC_MAX 4

enum blob_form { BLOB_PLAIN, BLOB_GZIP, BLOB_ZSTD };

struct blob {
	struct blob_source from;
	enum blob_form form;
	uint64_t position; /* bytes read from the file */
	uint8_t *in;
	size_t in_at, in_n;
	uint8_t *out;
	bool begun;  /* the first gzip stream has started */
	bool within; /* in the middle of a compressed stream */
	struct inflate_state *gzip;
	ZSTD_DStream *zstd;
};

void blob_filters(struct archive *a)
{
	(void)archive_read_support_filter_gzip(a);
	(void)archive_read_support_filter_zstd(a);
	(void)archive_read_support_filter_bzip2(a);
	(void)archive_read_support_filter_xz(a);
}

/* Reads up to `max` bytes, waiting for the download if necessary. Returns 0 at the end. */
static ssize_t blob_read(struct blob *blob, void *p, size_t max, struct err *e)
{
	ssize_t n;

	if (blob->from.arrival) {
		int64_t there =
			blob->from.arrival->wait(blob->from.arrival->arg, blob->position, e);

		if (there < 0)
			return (ssize_t)there;
		max = MIN_OF(max, (size_t)((uint64_t)there - blob->position));
	} else {
		max = (size_t)MIN_OF((uint64_t)max, blob->from.size - blob->position);
	}
	do
		n = pread(blob->from.fd, p, max, (off_t)(blob->from.start + blob->position));
	while (n < 0 && errno == EINTR);
	if (n < 0)
		return err_sys(e, "cannot read the layer");
	blob->position += (uint64_t)n;
	return n;
}

/* Refills the input buffer if it is empty. Returns 1 if there is input, 0 at the end, or -errno. */
static int blob_fill(struct blob *blob, struct err *e)
{
	ssize_t n;

	if (blob->in_at < blob->in_n)
		return 1;
	n = blob_read(blob, blob->in, BLOB_BLOCK, e);
	if (n < 0)
		return (int)n;
	blob->in_at = 0;
	blob->in_n = (size_t)n;
	return n > 0;
}

static enum blob_form form_of(const uint8_t *p, size_t n)
{
	if (n >= 2 && p[0] == 0x1f && p[1] == 0x8b)
		return BLOB_GZIP;
	if (n >= 4 && (memcmp(p, "\x28\xb5\x2f\xfd", 4) == 0 ||
		       ((p[0] & 0xf0) == 0x50 && memcmp(p + 1, "\x2a\x4d\x18", 3) == 0)))
		return BLOB_ZSTD;
	return BLOB_PLAIN;
}

static int blob_look(struct blob *blob, struct err *e)
{
	/* A download may deliver fewer bytes than the magic number has. */
	while (blob->in_n < MAGIC_MAX) {
		ssize_t n = blob_read(blob, blob->in + blob->in_n, BLOB_BLOCK - blob->in_n, e);

		if (n < 0)
			return (int)n;
		if (n == 0)
			break;
		blob->in_n += (size_t)n;
	}
	blob->form = form_of(blob->in, blob->in_n);
	if (blob->form == BLOB_PLAIN)
		return 0;
	blob->out = xmalloc(BLOB_BLOCK);
	if (blob->form == BLOB_GZIP) {
		blob->gzip = xmalloc(sizeof *blob->gzip);
		return 0;
	}
	blob->zstd = ZSTD_createDStream();
	if (!blob->zstd)
		abort();
	return 0;
}

int blob_open_file(int fd, struct blob **ret, struct err *e)
{
	struct blob_source from = {.fd = fd};
	struct stat st;

	if (fstat(fd, &st) < 0)
		return err_sys(e, "cannot stat the layer's blob");
	from.size = (uint64_t)st.st_size;
	return blob_open(&from, ret, e);
}

int blob_open(const struct blob_source *from, struct blob **ret, struct err *e)
{
	struct blob *blob = xcalloc(1, sizeof *blob);
	int rc;

	blob->from = *from;
	blob->in = xmalloc(BLOB_BLOCK);
	rc = blob_look(blob, e);
	if (rc < 0) {
		blob_close(blob);
		return rc;
	}
	*ret = blob;
	return 0;
}

void blob_close(struct blob *blob)
{
	if (!blob)
		return;
	(void)ZSTD_freeDStream(blob->zstd);
	free(blob->gzip);
	free(blob->in);
	free(blob->out);
	free(blob);
}

void blob_close_at(struct blob **blob)
{
	blob_close(*blob);
	*blob = NULL;
}

bool blob_is_plain(const struct blob *blob)
{
	return blob->form == BLOB_PLAIN;
}

static int blob_damaged(const char *why, struct err *e)
{
	return err_set(e, -EBADMSG, "the compressed data is corrupt: %s", why);
}

static ssize_t blob_next_plain(struct blob *blob, const void **ret, struct err *e)
{
	int rc = blob_fill(blob, e);

	if (rc <= 0)
		return rc;
	*ret = blob->in + blob->in_at;
	rc = (int)(blob->in_n - blob->in_at);
	blob->in_at = blob->in_n;
	return rc;
}

/* Starts the next stream. Returns false for trailing garbage, which is ignored as gzip does. */
static bool gzip_begin(struct blob *blob)
{
	const uint8_t *p = blob->in + blob->in_at;

	if (blob->begun && (p[0] != 0x1f || (blob->in_n - blob->in_at > 1 && p[1] != 0x8b)))
		return false;
	blob->begun = true;
	isal_inflate_init(blob->gzip);
	blob->gzip->crc_flag = ISAL_GZIP;
	blob->within = true;
	return true;
}

static const char *gzip_why(int rc)
{
	switch (rc) {
	case ISAL_INCORRECT_CHECKSUM:
		return "gzip checksum mismatch";
	case ISAL_INVALID_WRAPPER:
	case ISAL_UNSUPPORTED_METHOD:
		return "invalid gzip header";
	default:
		return "invalid gzip stream";
	}
}

/* Inflates the available input into `out`. Returns the number of bytes produced. */
static ssize_t gzip_run(struct blob *blob, struct err *e)
{
	struct inflate_state *s = blob->gzip;
	int rc;

	s->next_in = blob->in + blob->in_at;
	s->avail_in = (uint32_t)(blob->in_n - blob->in_at);
	s->next_out = blob->out;
	s->avail_out = BLOB_BLOCK;
	rc = isal_inflate(s);
	blob->in_at = blob->in_n - s->avail_in;
	if (rc < 0)
		return blob_damaged(gzip_why(rc), e);
	if (s->block_state == ISAL_BLOCK_FINISH)
		blob->within = false;
	return (ssize_t)(BLOB_BLOCK - s->avail_out);
}

static ssize_t zstd_run(struct blob *blob, struct err *e)
{
	ZSTD_inBuffer in = {.src = blob->in, .size = blob->in_n, .pos = blob->in_at};
	ZSTD_outBuffer out = {.dst = blob->out, .size = BLOB_BLOCK};
	size_t rc = ZSTD_decompressStream(blob->zstd, &out, &in);

	if (ZSTD_isError(rc))
		return blob_damaged(ZSTD_getErrorName(rc), e);
	blob->in_at = in.pos;
	blob->within = rc != 0;
	return (ssize_t)out.pos;
}

ssize_t blob_next(struct blob *blob, const void **ret, struct err *e)
{
	ssize_t n = 0;

	if (blob->form == BLOB_PLAIN)
		return blob_next_plain(blob, ret, e);
	while (n == 0) {
		int more = blob_fill(blob, e);

		if (more < 0)
			return more;
		if (!more && !blob->within)
			return 0;
		if (blob->form == BLOB_GZIP && !blob->within && !gzip_begin(blob)) {
			blob->in_at = blob->in_n;
			continue;
		}
		n = blob->form == BLOB_GZIP ? gzip_run(blob, e) : zstd_run(blob, e);
		if (n == 0 && !more && blob->within)
			return blob_damaged("unexpected end of file", e);
	}
	*ret = blob->out;
	return n;
}

uint64_t blob_position(const struct blob *blob)
{
	return blob->position - (blob->in_n - blob->in_at);
}
