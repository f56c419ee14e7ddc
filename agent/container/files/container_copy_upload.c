/*
 * Extracting an uploaded archive into a container. See container_copy.h.
 *
 * libarchive parses the upload in place, so the content of an uncompressed archive goes from the
 * receive buffer straight to its file.
 */
#include <fcntl.h>

#include <archive.h>

#include "agent/container/files/container_copy.h"
#include "base/file.h"
#include "base/tar/tar_extract.h"
#include "base/tar/tar_pack.h"
#include "runtime/container/root/path.h"
#include "runtime/image/layer/blob.h"
#include "runtime/image/layer/tar_out.h"
#include "runtime/image/layer/tree_impl.h"

#define BLOCK (256u << 10)

struct extraction {
	const struct copy_upload *u;
	char *dir; /* the destination, relative to the root */
	struct archive *a;
	struct tar_extract *x;
	char *block;
	bool ended;       /* the upload has ended right after a file's content */
	uint64_t written; /* the offset in the current file */
	int rc; /* the peer's error, for which libarchive reports only a generic failure */
	struct err *e;
};

static int extraction_open_dir(void *arg, const char *path, bool create)
{
	const struct extraction *t = arg;
	auto_free char *whole = xasprintf("%s/%s", t->dir, path);
	auto_close int fd = path_open(t->u->root, whole, O_PATH | O_DIRECTORY, 0);

	if (fd == -ENOENT && create)
		fd = path_make_dir(t->u->root, whole, 0);
	return fd >= 0 && tar_is_kernel_fs(fd) ? -EPERM : TAKE_FD(fd);
}

/* Ends each block at a multiple of BLOCK in the file, so that the kernel can use large pages. */
static la_ssize_t extraction_read(struct archive *a, void *arg, const void **ret)
{
	struct extraction *t = arg;
	size_t wanted = BLOCK;
	ssize_t n;

	if (archive_filter_code(a, 0) == ARCHIVE_FILTER_NONE)
		wanted -= t->written % BLOCK;
	n = t->u->peer->read(t->u->peer_arg, t->block, wanted, t->e);
	*ret = t->block;
	if (n < 0)
		t->rc = (int)n;
	return n < 0 ? ARCHIVE_FATAL : n;
}

static int extraction_failed(const struct extraction *t)
{
	const char *text = archive_error_string(t->a);

	if (t->rc < 0)
		return t->rc;
	return err_set(t->e, -EBADMSG, "the upload is not a complete tar archive: %s",
		       text ? text : "unknown error");
}

/* Writes a file's content. The gaps between the blocks of a sparse member become holes. */
static int extraction_content(struct extraction *t, const struct tar_member *m, int fd)
{
	const void *p;
	la_int64_t at;
	size_t n;
	int status;

	while ((status = archive_read_data_block(t->a, &p, &n, &at)) == ARCHIVE_OK) {
		/* A little compressed input can expand for a long time. */
		int rc = engine_copy_check(t->u->copy, t->e);

		if (rc < 0)
			return rc;
		if ((uint64_t)at != t->written && lseek(fd, at, SEEK_SET) < 0)
			return err_sys(t->e, "cannot write %.200s", m->name);
		rc = file_write_bulk(fd, p, n);
		if (rc < 0)
			return err_code(t->e, rc, "cannot write %.200s", m->name);
		t->written = (uint64_t)at + n;
	}
	/* Like Docker, accept an archive whose writer was not closed, so that it lacks the padding.
	 */
	t->ended = status != ARCHIVE_EOF && t->rc == 0 && t->written == (uint64_t)m->size &&
		   archive_filter_code(t->a, 0) == ARCHIVE_FILTER_NONE;
	if (status != ARCHIVE_EOF && !t->ended)
		return extraction_failed(t);
	if (t->written != (uint64_t)m->size && ftruncate(fd, m->size) < 0)
		return err_sys(t->e, "cannot write %.200s", m->name);
	t->written = 0;
	return tar_extract_commit(t->x, m, t->e);
}

static int extraction_member(struct extraction *t, struct archive_entry *entry)
{
	struct tar_member m;
	auto_free struct tar_xattr *xattrs = tar_member_of(entry, &m);
	size_t kept = 0;
	int fd = -1, rc = engine_copy_check(t->u->copy, t->e);

	/* Drop the attributes that images may not set either, such as those of overlayfs. */
	for (size_t i = 0; i < m.n_xattrs; i++)
		if (tree_xattr_allowed(xattrs[i].name))
			xattrs[kept++] = xattrs[i];
	m.n_xattrs = kept;
	if (t->u->uid >= 0) {
		m.uid = t->u->uid;
		m.gid = t->u->gid;
	}
	if (rc == 0)
		rc = tar_extract_member(t->x, &m, &fd, t->e);
	return rc == 0 && fd >= 0 ? extraction_content(t, &m, fd) : rc;
}

static int extraction_run(struct extraction *t)
{
	struct archive_entry *entry;
	ssize_t n;
	int rc;

	if (archive_read_open(t->a, t, NULL, extraction_read, NULL) != ARCHIVE_OK)
		return extraction_failed(t);
	while (!t->ended && (rc = archive_read_next_header(t->a, &entry)) != ARCHIVE_EOF) {
		/* A name that is not ASCII gives a warning, and is kept as it is. */
		if (rc != ARCHIVE_OK && rc != ARCHIVE_WARN)
			return extraction_failed(t);
		rc = extraction_member(t, entry);
		if (rc < 0)
			return rc;
	}
	rc = t->rc < 0 ? t->rc : tar_extract_finish(t->x, t->e);
	if (rc < 0)
		return rc;
	/* Read the padding after the end marker, which the client may still be sending. */
	while ((n = t->u->peer->read(t->u->peer_arg, t->block, BLOCK, t->e)) > 0)
		;
	return (int)n;
}

int copy_upload_run(const struct copy_upload *u, struct err *e)
{
	auto_free char *dir = copy_path_clean(u->path), *block = xmalloc(BLOCK);
	struct extraction t = {.u = u, .dir = dir, .a = archive_read_new(), .block = block, .e = e};
	const struct tar_extract_options options = {.open_dir = extraction_open_dir,
						    .arg = &t,
						    .keep_kinds = u->keep_kinds,
						    .owners = true};
	int rc;

	if (!t.a)
		abort(); /* out of memory */
	blob_filters(t.a);
	(void)archive_read_support_format_tar(t.a);
	(void)archive_read_support_format_empty(t.a);
	t.x = tar_extract_new(&options);
	rc = extraction_run(&t);
	tar_extract_free(t.x);
	(void)archive_read_free(t.a);
	/* Keep -ENOENT for a missing container or destination, as clients expect. */
	if (rc == -ENOENT)
		rc = e->code = -EINVAL;
	return rc == -EROFS ? e->code = -EPERM : rc;
}
