/*
 * Extracting build contexts and the archives of ADD. See extract.h.
 */
#include "builder/files/extract.h"

#include <fcntl.h>
#include <limits.h>

#include "base/file.h"
#include "base/filesync/filesync_index.h"
#include "base/tar/tar_extract.h"
#include "runtime/container/root/path.h"
#include "runtime/image/layer/tree_impl.h"

#define CHECKED_BYTES                                                              \
	(64 << 10) /* a larger file of a context must fit before it is transferred \
		    */

struct extraction {
	const struct unpack_io *io;
	struct tar_reader *tar;
	struct tar_extract *files;
};
typedef int member_cb(const struct extraction *x, struct tar_member m, struct err *e);

static int open_dir(void *arg, const char *path, bool create)
{
	const struct extraction *x = arg;

	return create ? path_make_dir(x->io->root, path, 0)
		      : path_open(x->io->root, path, O_PATH | O_DIRECTORY, 0);
}

static int extract(const struct unpack_io *io, bool (*xattr_allowed)(const char *name),
		   member_cb *create, struct err *e)
{
	const struct extract_owner *owner = io->params;
	struct extraction x = {.io = io, .tar = tar_reader_new(io->input, io->arg)};
	const struct tar_extract_options options = {
		.open_dir = open_dir, .arg = &x, .xattr_allowed = xattr_allowed, .owners = true};
	const struct tar_member *next;
	int rc = 0;

	x.files = tar_extract_new(&options);
	while (rc == 0 && (rc = tar_reader_next(x.tar, &next, e)) > 0) {
		struct tar_member m = *next;

		if (owner->uid >= 0) {
			m.uid = owner->uid;
			m.gid = owner->gid;
		}
		rc = create(&x, m, e);
	}
	if (rc == 0)
		rc = tar_extract_finish(x.files, e);
	tar_extract_free(x.files);
	tar_reader_free(x.tar);
	return rc;
}

static int context_member(const struct extraction *x, struct tar_member m, struct err *e)
{
	auto_buf path = BUF_INIT(PATH_MAX);
	int fd, rc;

	/* As in Docker, ".." at the top of the context stays there. */
	if (!tar_path_clean(m.name, &path) && path.len && buf_status(&path) == 0)
		m.name = path.p;
	rc = tar_extract_member(x->files, &m, &fd, e);
	if (rc == 0 && fd >= 0) {
		rc = m.size > CHECKED_BYTES ? file_check_space(fd, (uint64_t)m.size) : 0;
		if (rc < 0)
			return err_code(e, rc, "cannot write %.300s", m.name);
		rc = tar_extract_content(x->files, &m, x->tar, e);
	}
	if (rc < 0)
		return rc;
	return x->io->report(x->io->arg, &(struct unpack_report){.name = path.p}, e);
}

static int extract_context(const struct unpack_io *io, struct err *e)
{
	return extract(io, filesync_xattr_allowed, context_member, e);
}

static int add_member(const struct extraction *x, struct tar_member m, struct err *e)
{
	int fd, rc = tar_extract_member(x->files, &m, &fd, e);

	return rc == 0 && fd >= 0 ? tar_extract_content(x->files, &m, x->tar, e) : rc;
}

static int extract_add(const struct unpack_io *io, struct err *e)
{
	return extract(io, tree_xattr_allowed, add_member, e);
}

static int extract_probe(const struct unpack_io *io, struct err *e)
{
	struct tar_reader *tar = tar_reader_new(io->input, io->arg);
	const struct tar_member *first;
	int rc = tar_reader_next(tar, &first, e);

	tar_reader_free(tar);
	return rc == 0 ? err_set(e, -EBADMSG, "the archive is empty") : MIN_OF(rc, 0);
}

const struct unpack_task extract_context_task = {"context", UNPACK_CHROOT, extract_context};
const struct unpack_task extract_add_task = {"add", UNPACK_CHROOT, extract_add};
const struct unpack_task extract_probe_task = {"probe", UNPACK_NO_FILES, extract_probe};
