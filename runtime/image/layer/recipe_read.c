/*
 * Rebuilding a layer's tar from its recipe. See recipe.h.
 */
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include <zstd.h>

#include "base/limits/image.h"
#include "runtime/image/layer/layer.h"
#include "runtime/image/layer/recipe.h"
#include "runtime/image/layer/tree_impl.h"

#define RECIPE_IN (64u << 10)
#define RECIPE_TEXT (256u << 10)

struct recipe_reader {
	int fd;
	int diff; /* the directory with the layer's files */
	ZSTD_DCtx *zstd;
	char in[RECIPE_IN];
	size_t in_n, in_at;
	char text[RECIPE_TEXT]; /* decompressed recipe data */
	size_t text_n, text_at;
	uint64_t literal; /* bytes left in the current 'L' record */
	uint64_t content; /* bytes left in the current file */
	int file;
	char path[PATH_MAX];
	char block[RECIPE_TEXT]; /* file content */
	uint64_t written;
	bool begun, ended;
	bool measures; /* only compute the length, and open no files */
};

static int recipe_damaged(struct err *e)
{
	return err_set(e, -EUCLEAN, "the layer's recipe is damaged: " LAYER_DAMAGE_ADVICE);
}

/* Decompresses more data. End of file means corruption, because an 'E' record must come first. */
static int recipe_fill(struct recipe_reader *r, struct err *e)
{
	r->text_n = 0;
	r->text_at = 0;
	while (r->text_n == 0) {
		ZSTD_inBuffer in = {r->in, r->in_n, r->in_at};
		ZSTD_outBuffer out = {r->text, RECIPE_TEXT, 0};

		if (r->in_at == r->in_n) {
			ssize_t n = read(r->fd, r->in, RECIPE_IN);

			if (n < 0)
				return err_sys(e, "cannot read the layer's recipe");
			if (n == 0)
				return recipe_damaged(e);
			in = (ZSTD_inBuffer){r->in, (size_t)n, 0};
			r->in_n = (size_t)n;
		}
		if (ZSTD_isError(ZSTD_decompressStream(r->zstd, &out, &in)))
			return recipe_damaged(e);
		r->in_at = in.pos;
		r->text_n = out.pos;
	}
	return 0;
}

static int recipe_byte(struct recipe_reader *r, uint8_t *ret, struct err *e)
{
	int rc = r->text_at == r->text_n ? recipe_fill(r, e) : 0;

	if (rc == 0)
		*ret = (uint8_t)r->text[r->text_at++];
	return rc;
}

static int recipe_number(struct recipe_reader *r, uint64_t *ret, struct err *e)
{
	uint8_t byte = 0x80;

	*ret = 0;
	for (unsigned shift = 0; byte & 0x80; shift += 7) {
		int rc = recipe_byte(r, &byte, e);

		if (rc < 0)
			return rc;
		if (shift > 63)
			return recipe_damaged(e);
		*ret |= (uint64_t)(byte & 0x7f) << shift;
	}
	return 0;
}

/* Counts `n` bytes of output against the size limit. */
static ssize_t recipe_give(struct recipe_reader *r, size_t n, struct err *e)
{
	r->written += n;
	return r->written > (uint64_t)LIMIT_LAYER_BYTES ? recipe_damaged(e) : (ssize_t)n;
}

static ssize_t recipe_next_literal(struct recipe_reader *r, const void **ret, struct err *e)
{
	int rc = r->text_at == r->text_n ? recipe_fill(r, e) : 0;
	size_t n;

	if (rc < 0)
		return rc;
	n = (size_t)MIN_OF(r->literal, (uint64_t)(r->text_n - r->text_at));
	*ret = r->text + r->text_at;
	r->text_at += n;
	r->literal -= n;
	return recipe_give(r, n, e);
}

static ssize_t recipe_next_content(struct recipe_reader *r, const void **ret, struct err *e)
{
	ssize_t n = read(r->file, r->block, (size_t)MIN_OF(r->content, (uint64_t)RECIPE_TEXT));

	if (n < 0)
		return err_sys(e, "cannot read the layer's file %s", r->path);
	if (n == 0)
		return err_set(e, -EUCLEAN,
			       "the layer's file %.200s is truncated: " LAYER_DAMAGE_ADVICE,
			       r->path);
	*ret = r->block;
	r->content -= (uint64_t)n;
	if (r->content == 0)
		(void)close(TAKE_FD(r->file));
	return recipe_give(r, (size_t)n, e);
}

/* The path was reported by shoal-unpack, so it could name a device or a FIFO. */
static int regular_file_open(int root, const char *path)
{
	auto_close int fd = open_below(root, path, O_PATH);
	struct stat st;

	if (fd < 0)
		return fd;
	if (fstat(fd, &st) < 0)
		return -errno;
	return S_ISREG(st.st_mode) ? open_below(root, path, O_RDONLY) : -EINVAL;
}

static int recipe_begin_file(struct recipe_reader *r, struct err *e)
{
	uint64_t n;
	int rc = recipe_number(r, &r->content, e);

	if (rc < 0)
		return rc;
	rc = recipe_number(r, &n, e);
	if (rc < 0)
		return rc;
	if (n >= sizeof r->path)
		return recipe_damaged(e);
	for (uint64_t i = 0; rc == 0 && i < n; i++)
		rc = recipe_byte(r, (uint8_t *)&r->path[i], e);
	if (rc < 0)
		return rc;
	r->path[n] = '\0';
	if (r->measures) {
		r->written += r->content;
		r->content = 0;
	}
	if (r->content == 0)
		return 0;
	r->file = regular_file_open(r->diff, r->path);
	return r->file < 0
		       ? err_set(e, -EUCLEAN,
				 "cannot open the layer's file %.200s (%s): " LAYER_DAMAGE_ADVICE,
				 r->path, strerror(-r->file))
		       : 0;
}

static int recipe_begin(struct recipe_reader *r, struct err *e)
{
	static const char magic[] = "shoal-recipe 1\n";
	uint8_t byte = 0;
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < sizeof magic - 1; i++) {
		rc = recipe_byte(r, &byte, e);
		if (rc == 0 && byte != (uint8_t)magic[i])
			return recipe_damaged(e);
	}
	r->begun = rc == 0;
	return rc;
}

/* Reads the next record header. For 'E', also verifies the total length. */
static int recipe_record(struct recipe_reader *r, struct err *e)
{
	uint64_t total;
	uint8_t byte = 0;
	int rc = recipe_byte(r, &byte, e);

	if (rc < 0)
		return rc;
	if (byte == 'L')
		return recipe_number(r, &r->literal, e);
	if (byte == 'F')
		return recipe_begin_file(r, e);
	if (byte != 'E')
		return recipe_damaged(e);
	rc = recipe_number(r, &total, e);
	r->ended = rc == 0;
	return rc == 0 && total != r->written ? recipe_damaged(e) : rc;
}

ssize_t recipe_next(struct recipe_reader *r, const void **ret, struct err *e)
{
	int rc = r->begun ? 0 : recipe_begin(r, e);

	while (rc == 0 && !r->ended && r->literal == 0 && r->content == 0)
		rc = recipe_record(r, e);
	if (rc < 0 || r->ended)
		return rc;
	return r->literal ? recipe_next_literal(r, ret, e) : recipe_next_content(r, ret, e);
}

int recipe_open(int layerfd, struct recipe_reader **ret, struct err *e)
{
	struct recipe_reader *r = xcalloc(1, sizeof *r);
	int rc;

	r->file = -1;
	r->fd = openat(layerfd, RECIPE_NAME, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
	r->diff = openat(layerfd, "diff", O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (r->fd < 0 || r->diff < 0) {
		rc = err_sys(e, "cannot open the layer's recipe and files");
		recipe_close(r);
		return rc;
	}
	r->zstd = ZSTD_createDCtx();
	if (!r->zstd)
		abort();
	*ret = r;
	return 0;
}

void recipe_close(struct recipe_reader *r)
{
	if (!r)
		return;
	(void)ZSTD_freeDCtx(r->zstd);
	fd_close_at(&r->file);
	fd_close_at(&r->diff);
	fd_close_at(&r->fd);
	free(r);
}

int recipe_length(int layerfd, uint64_t *ret, struct err *e)
{
	struct recipe_reader *r;
	const void *p;
	ssize_t n = recipe_open(layerfd, &r, e);

	if (n < 0)
		return (int)n;
	r->measures = true;
	do
		n = recipe_next(r, &p, e);
	while (n > 0);
	*ret = r->written;
	recipe_close(r);
	return (int)n;
}
