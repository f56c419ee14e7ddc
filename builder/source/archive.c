/*
 * Contexts that arrive as one stream. See archive.h.
 */
#include "builder/source/archive.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>

#include "base/file.h"
#include "base/id.h"
#include "base/tar/tar_extract.h"
#include "base/tar/tar_reader.h"
#include "runtime/container/root/path.h"
#include "runtime/image/format/digest.h"

#define READ_BYTES (64u << 10)
#define TRAILER_MAX (16u << 20) /* bytes after the archive's end that are read and discarded */

/* A stream whose first bytes have been read ahead, to detect its format. */
struct input {
	blob_read_cb *read;
	void *arg;
	struct buf head;
	bool ended;
};

struct extraction {
	const struct build_job *job;
	struct source_tree *tree;
	struct tar_reader *tar;
	struct tar_extract *files;
	struct digest *digest;
	int64_t hashed; /* bytes of the current file */
	struct buf path;
	bool aliased; /* a member was created through a link, so the index may be wrong */
};

static ssize_t input_read(void *arg, void *p, size_t n, struct err *e)
{
	struct input *in = arg;
	ssize_t got;

	if (in->head.len) {
		n = MIN_OF(n, in->head.len);
		memcpy(p, in->head.p, n);
		buf_shift(&in->head, n);
		return (ssize_t)n;
	}
	got = in->ended ? 0 : in->read(in->arg, p, n, e);
	in->ended = got == 0;
	return got;
}

/* Reads `enough` bytes, or up to the end. Appends them to `to` unless that is NULL. */
static int input_drain(struct input *in, struct buf *to, size_t enough, struct err *e)
{
	auto_free char *block = xmalloc(READ_BYTES);

	for (size_t total = 0; total < enough;) {
		ssize_t n = input_read(in, block, MIN_OF(READ_BYTES, enough - total), e);

		if (n <= 0)
			return (int)n;
		if (to && buf_add(to, block, (size_t)n) < 0)
			return err_set(e, -EMSGSIZE,
				       "the build context is not a tar archive, and is larger than "
				       "the %zu bytes that a Dockerfile may have",
				       to->max);
		total += (size_t)n;
	}
	return 0;
}

static int open_dir(void *arg, const char *path, bool create)
{
	struct extraction *x = arg;
	int root = x->tree->tree.root;
	const char *name = *path ? path : ".";
	int fd = path_open(root, name, O_PATH | O_DIRECTORY, PATH_NO_LINKS);

	if (fd >= 0)
		return fd;
	x->aliased = x->aliased || fd == -ELOOP;
	return create ? path_make_dir(root, name, 0)
		      : path_open(root, name, O_PATH | O_DIRECTORY, 0);
}

static int on_block(void *arg, const void *p, size_t n, int64_t offset, struct err *e)
{
	struct extraction *x = arg;

	digest_add(x->digest, p, n);
	x->hashed += (int64_t)n;
	return cancel_check(x->job->cancel, e);
}

/* Writes a file. Returns 1 and its digest, or 0 if the member is sparse. */
static int extract_content(struct extraction *x, const struct tar_member *m, int fd,
			   uint8_t ret[FILESYNC_DIGEST_LEN], struct err *e)
{
	char text[DIGEST_TEXT_LEN + 1];
	/* Refuse a file that cannot fit before it is transferred. */
	int rc = m->size > READ_BYTES ? file_check_space(fd, (uint64_t)m->size) : 0;

	if (rc < 0)
		return err_code(e, rc, "cannot write %.300s", m->name);
	x->hashed = 0;
	rc = tar_extract_content(x->files, m, x->tar, e);
	if (rc < 0)
		return rc;
	digest_end(x->digest, text);
	return x->hashed == m->size &&
	       hex_decode(strchr(text, ':') + 1, ret, FILESYNC_DIGEST_LEN) == 0;
}

static int extract_member(struct extraction *x, const struct tar_member *member, struct err *e)
{
	uint8_t digest[FILESYNC_DIGEST_LEN];
	struct tar_member m = *member;
	int fd, rc, known = 0;

	if (x->job->request->classic)
		m.uid = m.gid = 0;
	/* As in Docker, ".." at the top of the context stays there. */
	if (!tar_path_clean(m.name, &x->path) && x->path.len && buf_status(&x->path) == 0)
		m.name = x->path.p;
	rc = tar_extract_member(x->files, &m, &fd, e);
	if (rc == 0 && fd >= 0)
		rc = known = extract_content(x, &m, fd, digest, e);
	if (rc < 0)
		return rc;
	/* Every member is recorded, so that the index's limits apply to the archive. */
	return filesync_index_add(x->tree->index, x->path.len ? x->path.p : ".",
				  known ? digest : NULL, e);
}

static int extract_members(struct extraction *x, struct err *e)
{
	const struct tar_member *m;
	int rc;

	while ((rc = tar_reader_next(x->tar, &m, e)) > 0) {
		rc = cancel_check(x->job->cancel, e);
		if (rc == 0)
			rc = extract_member(x, m, e);
		if (rc < 0)
			return rc;
	}
	if (rc == 0)
		rc = tar_extract_finish(x->files, e);
	if (rc == 0 && x->aliased)
		filesync_index_free(TAKE_PTR(x->tree->index));
	return rc < 0 || x->aliased ? rc : filesync_index_sort(x->tree->index, e);
}

static int extract(const struct build_job *job, struct input *in, struct source_tree *tree,
		   struct err *e)
{
	struct extraction x = {job, tree, .digest = digest_new(), .path = BUF_INIT(PATH_MAX)};
	auto_blob *blob = NULL;
	int rc = blob_open(&(struct blob_source){.read = input_read, .arg = in}, &blob, e);

	x.tar = tar_reader_new(blob_tar_input, blob);
	tree->index = filesync_index_open(tree->dir->fd);
	x.files = tar_extract_new(
		&(struct tar_extract_options){.open_dir = open_dir,
					      .on_block = on_block,
					      .arg = &x,
					      .xattr_allowed = filesync_xattr_allowed,
					      .owners = true});
	if (rc == 0)
		rc = extract_members(&x, e);
	tar_extract_free(x.files);
	tar_reader_free(x.tar);
	digest_free(x.digest);
	buf_done(&x.path);
	if (rc < 0) {
		(void)err_wrap(e, "cannot extract the build context");
		return e->code = rc == -EBADMSG ? -EINVAL : rc;
	}
	return input_drain(in, NULL, TRAILER_MAX, e);
}

int archive_context(const struct build_job *job, blob_read_cb *read_cb, void *arg,
		    struct source_tree **ret, struct buf *ret_text, struct err *e)
{
	struct input in = {.read = read_cb, .arg = arg};
	auto_buf head = BUF_INIT(TAR_BLOCK);
	auto_source_tree *t = NULL;
	int rc = source_tree_temporary(job, "build context from an archive", &t, e);
	bool is_archive;

	if (rc == 0)
		rc = input_drain(&in, &head, TAR_BLOCK, e);
	if (rc < 0)
		return rc;
	is_archive = tar_detect(buf_text(&head), head.len);
	in.head = head;
	rc = is_archive ? extract(job, &in, t, e) : input_drain(&in, ret_text, SIZE_MAX, e);
	if (rc < 0)
		return rc;
	*ret = TAKE_PTR(t);
	return is_archive;
}
