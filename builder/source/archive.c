/*
 * Contexts that arrive as one stream. See archive.h.
 *
 * Such a context has no index of digests. They become cache keys, so they must not come from
 * shoal-unpack; the daemon hashes the files that a step reads.
 */
#include "builder/source/archive.h"

#include <string.h>

#include "base/limits/build/source.h"
#include "builder/files/extract.h"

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
	struct blob *blob;
	uint64_t n_members, name_bytes;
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

static ssize_t extraction_input(void *arg, const void **ret, struct err *e)
{
	const struct extraction *x = arg;

	return blob_next(x->blob, ret, e);
}

static int extraction_on_member(void *arg, const struct unpack_report *r, struct err *e)
{
	struct extraction *x = arg;

	x->name_bytes += strlen(r->name);
	if (++x->n_members <= LIMIT_SYNC_FILES && x->name_bytes <= LIMIT_SYNC_LIST)
		return 0;
	return err_set(e, -EMSGSIZE,
		       "there are more than %d files, or their list is larger than %u bytes; "
		       "leave some out of the archive",
		       LIMIT_SYNC_FILES, LIMIT_SYNC_LIST);
}

static int extract(const struct build_job *job, struct input *in, const struct source_tree *tree,
		   struct err *e)
{
	const struct extract_owner owner = {.uid = job->request->classic ? 0 : -1};
	const struct blob_source from = {
		.read = input_read, .arg = in, .check = {unpack_check_cancel, job->cancel}};
	struct extraction x = {0};
	const struct unpack_job unpack = {.task = &extract_context_task,
					  .root = tree->tree.root,
					  .params = &owner,
					  .params_size = sizeof owner,
					  .input = extraction_input,
					  .report = extraction_on_member,
					  .arg = &x,
					  .check = from.check};
	int rc = blob_open(&from, &x.blob, e);

	if (rc == 0)
		rc = unpack_run(&unpack, e);
	blob_close(x.blob);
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
