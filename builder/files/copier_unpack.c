/*
 * Extracting the archives of ADD. See copier.h.
 *
 * The destination directory is the root for all members, so no name or link leads out of it.
 */
#include <fcntl.h>

#include "base/tar/tar_extract.h"
#include "base/tar/tar_reader.h"
#include "builder/files/copier.h"
#include "runtime/container/root/path.h"
#include "runtime/image/layer/blob.h"
#include "runtime/image/layer/tree_impl.h"

struct unpack {
	const struct copy_options *o;
	int archive, dest;
	struct blob *blob;
	struct tar_reader *in;
	struct tar_extract *out;
};

static void unpack_done(struct unpack *u)
{
	tar_extract_free(u->out);
	tar_reader_free(u->in);
	blob_close(u->blob);
	fd_close_at(&u->archive);
	fd_close_at(&u->dest);
}

static ssize_t unpack_read(void *arg, void *p, size_t n, struct err *e)
{
	const struct unpack *u = arg;
	ssize_t got = cancel_check(u->o->cancel, e);

	if (got < 0)
		return got;
	got = read(u->archive, p, n);
	return got < 0 ? err_sys(e, "cannot read the archive") : got;
}

static int unpack_open_dir(void *arg, const char *path, bool create)
{
	const struct unpack *u = arg;

	return create ? path_make_dir(u->dest, path, 0)
		      : path_open(u->dest, path, O_PATH | O_DIRECTORY, 0);
}

/* A little compressed input can expand for a long time. */
static int unpack_on_block(void *arg, const void *p, size_t n, int64_t offset, struct err *e)
{
	const struct unpack *u = arg;

	return cancel_check(u->o->cancel, e);
}

static int unpack_member(struct unpack *u, struct tar_member m, struct err *e)
{
	int fd = -1, rc = cancel_check(u->o->cancel, e);

	if (u->o->owner.set) {
		m.uid = u->o->owner.uid;
		m.gid = u->o->owner.gid;
	}
	if (rc == 0)
		rc = tar_extract_member(u->out, &m, &fd, e);
	return rc == 0 && fd >= 0 ? tar_extract_content(u->out, &m, u->in, e) : rc;
}

/* Extracts `m`, which is the first member, and all that follow. */
static int unpack_all(struct unpack *u, const struct tar_member *m, struct err *e)
{
	const struct tar_extract_options options = {.open_dir = unpack_open_dir,
						    .on_block = unpack_on_block,
						    .arg = u,
						    .xattr_allowed = tree_xattr_allowed,
						    .owners = true};
	auto_free char *dest = NULL;
	int rc = root_resolve(u->o->root, u->o->dest, &dest, e);

	if (rc == 0)
		rc = root_make_dir(u->o->root, dest, 0755, &u->o->owner, e);
	if (rc < 0)
		return rc;
	u->dest = root_open(u->o->root, dest, O_PATH | O_DIRECTORY);
	if (u->dest < 0)
		return err_code(e, u->dest, "cannot open directory /%.300s", dest);
	u->out = tar_extract_new(&options);
	do
		rc = unpack_member(u, *m, e);
	while (rc == 0 && (rc = tar_reader_next(u->in, &m, e)) > 0);
	return rc < 0 ? rc : tar_extract_finish(u->out, e);
}

int copier_unpack(const struct copy_options *o, const struct files_match *m, struct err *e)
{
	CLEANUP(unpack_done) struct unpack u = {.o = o, .archive = -1, .dest = -1};
	const struct blob_source from = {.read = unpack_read, .arg = &u};
	const struct tar_member *first;
	char start[TAR_BLOCK];
	ssize_t n;

	if (!S_ISREG(m->st.st_mode))
		return 0;
	u.archive = root_open(m->root, m->real, O_RDONLY);
	if (u.archive < 0)
		return err_code(e, u.archive, "cannot read /%.300s", m->path);
	/* As in Docker, a file is an archive if its first member can be read, whatever its name. */
	n = pread(u.archive, start, sizeof start, 0);
	if (n <= 0 || !tar_detect(start, (size_t)n) || blob_open(&from, &u.blob, NULL) < 0)
		return cancel_check(o->cancel, e);
	u.in = tar_reader_new(blob_tar_input, u.blob);
	if (tar_reader_next(u.in, &first, NULL) <= 0)
		return cancel_check(o->cancel, e);
	return unpack_all(&u, first, e) < 0 ? err_wrap(e, "cannot extract /%.200s", m->path) : 1;
}
