/*
 * Writing a layer's recipe while the layer is unpacked. See recipe.h.
 */
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <zstd.h>

#include "base/buf.h"
#include "base/file.h"
#include "base/table/table.h"
#include "runtime/image/layer/recipe.h"

#define RECIPE_LEVEL 1 /* tar headers compress tenfold at any level */
#define RECIPE_OUT (64u << 10)

struct recipe_writer {
	int fd;
	int rc; /* the first write error */
	ZSTD_CCtx *zstd;
	char *out;
	uint64_t length; /* of the tar so far */
};

static void recipe_put(struct recipe_writer *w, const void *p, size_t n, ZSTD_EndDirective end)
{
	ZSTD_inBuffer in = {p, n, 0};
	size_t left;

	do {
		ZSTD_outBuffer out = {w->out, RECIPE_OUT, 0};

		left = ZSTD_compressStream2(w->zstd, &out, &in, end);
		if (ZSTD_isError(left) && w->rc == 0)
			w->rc = -EIO;
		if (w->rc == 0 && out.pos > 0)
			w->rc = file_write_fd(w->fd, w->out, out.pos);
	} while (w->rc == 0 && (in.pos < in.size || (end == ZSTD_e_end && left > 0)));
}

static void recipe_put_number(struct recipe_writer *w, uint64_t v)
{
	auto_buf b = BUF_INIT(16);

	tlv_varint_write(&b, v);
	recipe_put(w, b.p, b.len, ZSTD_e_continue);
}

int recipe_writer_open(int dirfd, struct recipe_writer **ret, struct err *e)
{
	struct recipe_writer *w;
	int fd = openat(dirfd, RECIPE_NAME, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC,
			0600);

	if (fd < 0)
		return err_sys(e, "cannot create the layer's recipe");
	w = xcalloc(1, sizeof *w);
	w->fd = fd;
	w->zstd = ZSTD_createCCtx();
	if (!w->zstd)
		abort();
	(void)ZSTD_CCtx_setParameter(w->zstd, ZSTD_c_compressionLevel, RECIPE_LEVEL);
	(void)ZSTD_CCtx_setParameter(w->zstd, ZSTD_c_checksumFlag, 1);
	w->out = xmalloc(RECIPE_OUT);
	recipe_put(w, "shoal-recipe 1\n", 15, ZSTD_e_continue);
	*ret = w;
	return 0;
}

void recipe_writer_close(struct recipe_writer *w)
{
	if (!w)
		return;
	(void)ZSTD_freeCCtx(w->zstd);
	free(w->out);
	close(w->fd);
	free(w);
}

void recipe_write_literal(struct recipe_writer *w, const void *p, size_t n)
{
	recipe_put(w, "L", 1, ZSTD_e_continue);
	recipe_put_number(w, n);
	recipe_put(w, p, n, ZSTD_e_continue);
	w->length += n;
}

void recipe_write_file(struct recipe_writer *w, uint64_t size, const char *path)
{
	if (size == 0)
		return;
	recipe_put(w, "F", 1, ZSTD_e_continue);
	recipe_put_number(w, size);
	recipe_put_number(w, strlen(path));
	recipe_put(w, path, strlen(path), ZSTD_e_continue);
	w->length += size;
}

int recipe_end(struct recipe_writer *w, struct err *e)
{
	recipe_put(w, "E", 1, ZSTD_e_continue);
	recipe_put_number(w, w->length);
	recipe_put(w, "", 0, ZSTD_e_end);
	if (w->rc < 0)
		return err_code(e, w->rc, "cannot write the layer's recipe");
	return 0;
}
