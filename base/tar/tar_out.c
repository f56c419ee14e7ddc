/*
 * A streaming tar writer. See tar_out.h.
 */
#include "base/tar/tar_out.h"

#include "base/mem.h"

struct tar_out {
	struct buf *to;
	uint64_t left;  /* bytes of content that the current member still needs */
	size_t padding; /* zeros that follow them */
};

static const char zeros[TAR_END];

struct tar_out *tar_out_new(struct buf *to)
{
	struct tar_out *t = xcalloc(1, sizeof *t);

	t->to = to;
	return t;
}

void tar_out_free(struct tar_out *t)
{
	free(t);
}

static int tar_add(struct tar_out *t, const void *p, size_t n, struct err *e)
{
	if (n > 0 && buf_add(t->to, p, n) < 0)
		return err_set(
			e, -EMSGSIZE,
			"cannot write the archive: a chunk is larger than the output buffer");
	return 0;
}

int tar_out_member(struct tar_out *t, const struct tar_member *m, struct err *e)
{
	if (t->left > 0)
		return err_set(e, -EIO, "cannot write the archive: a member is incomplete");
	if (tar_header_write(m, t->to) < 0)
		return err_set(e, -EMSGSIZE,
			       "cannot write the archive: a file's attributes are too large");
	t->left = (uint64_t)m->size;
	t->padding = tar_padding(t->left);
	return 0;
}

int tar_out_data(struct tar_out *t, const void *p, size_t n, struct err *e)
{
	int rc;

	if (n > t->left)
		return err_set(e, -EIO,
			       "cannot write the archive: a member is longer than its header says");
	t->left -= n;
	rc = tar_add(t, p, n, e);
	return rc == 0 && n > 0 && t->left == 0 ? tar_add(t, zeros, t->padding, e) : rc;
}

int tar_out_plain(struct tar_out *t, const char *name, const char *text, size_t n, struct err *e)
{
	const struct tar_member m = {.name = name,
				     .type = text ? TAR_FILE : TAR_DIRECTORY,
				     .mode = text ? 0644 : 0755,
				     .size = (int64_t)n};
	int rc = tar_out_member(t, &m, e);

	return rc == 0 && n ? tar_out_data(t, text, n, e) : rc;
}

int tar_out_end(struct tar_out *t, struct err *e)
{
	if (t->left > 0)
		return err_set(e, -EIO, "cannot write the archive: its last member is incomplete");
	return tar_add(t, zeros, sizeof zeros, e);
}
