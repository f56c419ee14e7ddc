/*
 * Reading a stored layer, from its recipe or from its original blob. See layer.h.
 */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/file.h"
#include "runtime/image/layer/blob.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/layer/layer.h"
#include "runtime/image/layer/recipe.h"

#define BLOCK (256u << 10)
#define BLOB_DIGEST "digest"

struct layer_reader {
	char want[DIGEST_TEXT_LEN + 1]; /* the expected digest of the output */
	struct digest *digest;
	struct recipe_reader *recipe; /* set if reading from a recipe */
	int fd;
	struct blob *blob; /* set if decoding `fd`; otherwise `block` buffers its raw bytes */
	char *block;
	bool ended;
};

static int blob_file_open(int layer_dir)
{
	return openat(layer_dir, "blob", O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
}

static struct layer_reader *reader_new(int fd, const char *want)
{
	struct layer_reader *r = xcalloc(1, sizeof *r);

	(void)snprintf(r->want, sizeof r->want, "%s", want);
	r->digest = digest_new();
	r->fd = fd;
	return r;
}

int layer_reader_open(int layer_dir, const char *diff_id, struct layer_reader **ret, struct err *e)
{
	struct layer_reader *r = reader_new(blob_file_open(layer_dir), diff_id);
	int rc = r->fd >= 0 ? blob_open_file(r->fd, true, &r->blob, e)
			    : recipe_open(layer_dir, &r->recipe, e);

	if (rc < 0) {
		layer_reader_close(r);
		return rc;
	}
	*ret = r;
	return 0;
}

int layer_reader_open_stored(int layer_dir, const struct layer_stored *stored,
			     struct layer_reader **ret, struct err *e)
{
	if (!*stored->compression)
		return layer_reader_open(layer_dir, stored->digest, ret, e);
	*ret = reader_new(blob_file_open(layer_dir), stored->digest);
	(*ret)->block = xmalloc(BLOCK);
	if ((*ret)->fd >= 0)
		return 0;
	layer_reader_close(*ret);
	return err_sys(e, "cannot open the blob of layer %s", stored->digest);
}

static int reader_end(struct layer_reader *r, struct err *e)
{
	char text[DIGEST_TEXT_LEN + 1];

	r->ended = true;
	digest_end(r->digest, text);
	if (strcmp(text, r->want) != 0)
		return err_set(e, -EUCLEAN,
			       "the files of layer %s were modified on disk: " LAYER_DAMAGE_ADVICE,
			       r->want);
	return 0;
}

static ssize_t reader_next_block(struct layer_reader *r, const void **ret, struct err *e)
{
	ssize_t n = read(r->fd, r->block, BLOCK);

	*ret = r->block;
	return n < 0 ? err_sys(e, "cannot read the blob of layer %s", r->want) : n;
}

ssize_t layer_reader_next(struct layer_reader *r, const void **ret, struct err *e)
{
	ssize_t n;

	if (r->ended)
		return 0;
	if (r->block)
		n = reader_next_block(r, ret, e);
	else
		n = r->blob ? blob_next(r->blob, ret, e) : recipe_next(r->recipe, ret, e);
	if (n > 0)
		digest_add(r->digest, *ret, (size_t)n);
	return n == 0 ? reader_end(r, e) : n;
}

void layer_reader_close(struct layer_reader *r)
{
	if (!r)
		return;
	recipe_close(r->recipe);
	blob_close(r->blob);
	fd_close_at(&r->fd);
	digest_free(r->digest);
	free(r->block);
	free(r);
}

void layer_digest_note(int layer_dir, const char *digest)
{
	/*
	 * Writing in place is safe: all writers write the same text, and a partial one is invalid.
	 */
	auto_close int fd =
		openat(layer_dir, BLOB_DIGEST, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);

	if (fd >= 0)
		(void)file_write_fd(fd, digest, strlen(digest));
}

static int blob_digest(int layer_dir, int fd, char ret[DIGEST_TEXT_LEN + 1], struct err *e)
{
	auto_buf noted = BUF_INIT(2 * DIGEST_TEXT_LEN);
	auto_free char *block = NULL;
	auto_digest *digest = NULL;
	ssize_t n;

	if (file_read_at(layer_dir, BLOB_DIGEST, &noted) >= 0 && digest_valid(buf_text(&noted))) {
		memcpy(ret, buf_text(&noted), DIGEST_TEXT_LEN + 1);
		return 0;
	}
	block = xmalloc(BLOCK);
	digest = digest_new();
	while ((n = read(fd, block, BLOCK)) > 0)
		digest_add(digest, block, (size_t)n);
	if (n < 0)
		return err_sys(e, "cannot read the layer's blob");
	digest_end(digest, ret);
	layer_digest_note(layer_dir, ret);
	return 0;
}

int layer_stored(int layer_dir, const char *diff_id, struct layer_stored *ret, struct err *e)
{
	auto_close int fd = blob_file_open(layer_dir);
	auto_blob *blob = NULL;
	struct stat st;
	int rc;

	*ret = (struct layer_stored){.compression = ""};
	memcpy(ret->digest, diff_id, sizeof ret->digest);
	if (fd < 0)
		return recipe_length(layer_dir, &ret->size, e);
	rc = blob_open_file(fd, true, &blob, e);
	if (rc < 0)
		return rc;
	if (fstat(fd, &st) < 0)
		return err_sys(e, "cannot stat the layer's blob");
	ret->size = (uint64_t)st.st_size;
	if (blob_compression(blob) == TAR_PLAIN)
		return 0;
	ret->compression = blob_compression(blob) == TAR_GZIP ? "gzip" : "zstd";
	return blob_digest(layer_dir, fd, ret->digest, e);
}

int layer_write(int layer_dir, const char *diff_id, int fd, struct err *e)
{
	struct layer_reader *r;
	const void *p;
	ssize_t n = layer_reader_open(layer_dir, diff_id, &r, e);

	if (n < 0)
		return (int)n;
	while ((n = layer_reader_next(r, &p, e)) > 0) {
		int rc = file_write_fd(fd, p, (size_t)n);

		if (rc < 0)
			n = err_code(e, rc, "cannot write the layer's tar");
		if (n < 0)
			break;
	}
	layer_reader_close(r);
	return (int)n;
}
