/*
 * A streaming tar writer. See tar_out.h.
 *
 * The headers come from base/tar, because libarchive's writer treats names as text: it converts
 * paths between character sets and percent-encodes the names of extended attributes.
 */
#include "runtime/image/layer/tar_out.h"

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

struct tar_xattr *tar_member_of(struct archive_entry *entry, struct tar_member *ret)
{
	const char *hardlink = archive_entry_hardlink(entry);
	size_t n = (size_t)archive_entry_xattr_reset(entry);
	struct tar_xattr *xattrs = n ? xcalloc(n, sizeof *xattrs) : NULL;

	for (size_t i = 0; i < n; i++)
		(void)archive_entry_xattr_next(entry, &xattrs[i].name, &xattrs[i].value,
					       &xattrs[i].n);
	*ret = (struct tar_member){
		.name = str_or_empty(archive_entry_pathname(entry)),
		.link = hardlink ? hardlink : archive_entry_symlink(entry),
		.type = hardlink ? TAR_HARDLINK : tar_type_of(archive_entry_filetype(entry)),
		.mode = archive_entry_perm(entry),
		.uid = archive_entry_uid(entry),
		.gid = archive_entry_gid(entry),
		.size = archive_entry_size(entry),
		.mtime = {archive_entry_mtime(entry), archive_entry_mtime_nsec(entry)},
		.device = archive_entry_rdev(entry),
		.xattrs = xattrs,
		.n_xattrs = n,
	};
	return xattrs;
}

int tar_out_member(struct tar_out *t, struct archive_entry *entry, struct err *e)
{
	struct tar_member m;
	struct tar_xattr *xattrs = tar_member_of(entry, &m);
	int rc = t->left > 0 ? 0 : tar_header_write(&m, t->to);

	free(xattrs);
	if (t->left > 0)
		return err_set(e, -EIO, "cannot write the archive: a member is incomplete");
	if (rc < 0)
		return err_set(e, -EMSGSIZE,
			       "cannot write the archive: a file's attributes are too large");
	t->left = (uint64_t)m.size;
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
	struct archive_entry *entry = archive_entry_new();
	int rc;

	archive_entry_set_pathname(entry, name);
	archive_entry_set_filetype(entry, text ? AE_IFREG : AE_IFDIR);
	archive_entry_set_perm(entry, text ? 0644 : 0755);
	archive_entry_set_mtime(entry, 0, 0);
	archive_entry_set_size(entry, (la_int64_t)n);
	rc = tar_out_member(t, entry, e);
	archive_entry_free(entry);
	return rc == 0 && n ? tar_out_data(t, text, n, e) : rc;
}

int tar_out_end(struct tar_out *t, struct err *e)
{
	if (t->left > 0)
		return err_set(e, -EIO, "cannot write the archive: its last member is incomplete");
	return tar_add(t, zeros, sizeof zeros, e);
}
