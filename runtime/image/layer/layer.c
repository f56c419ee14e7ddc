/*
 * Unpacking a layer. See layer.h.
 *
 * The tar is read in one pass. Each block is decompressed, hashed, passed to the recipe writer and
 * parsed by libarchive. The members are created through tree.h.
 */
#include "runtime/image/layer/layer.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include <archive.h>
#include <archive_entry.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/limits/image.h"
#include "runtime/image/layer/blob.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/layer/recipe.h"
#include "runtime/image/layer/tree.h"

#define LAYER_BLOB "blob"
#define LAYER_DIFF "diff"
#define PROGRESS_MS 200
/* Writeback is started early for files of at least this size. */
#define EARLY_BYTES (256 << 10)
#define WHITEOUT ".wh."
#define WHITEOUT_META ".wh..wh."
#define WHITEOUT_OPAQUE ".wh..wh..opq"

struct unpack {
	const struct layer_job *job;
	struct archive *a;
	struct blob *blob;
	struct digest *digest; /* NULL if the blob is uncompressed, so its digest is the diff ID */
	struct recipe_writer *recipe;
	struct tree tree;
	struct buf path;
	struct buf target;
	uint64_t tar_bytes;
	uint64_t file_bytes;
	uint64_t n_members;
	uint64_t blob_size;
	uint64_t told_ms;
	int rc; /* the read error, for which libarchive reports only a generic failure */
	struct err *e;
};

static void unpack_tell(struct unpack *u, bool end)
{
	uint64_t now = clock_mono_ms(), done = blob_position(u->blob);

	if (!u->job->blob->progress)
		return;
	/* Report 100% only once, at the end. */
	if (!end && (now < u->told_ms + PROGRESS_MS || done >= u->blob_size))
		return;
	u->told_ms = now;
	u->job->blob->progress(u->job->blob->progress_arg, u->job->diff_id, done, u->blob_size);
}

/* Reads, hashes and records the next block of the tar. Returns its length, or 0 at the end. */
static ssize_t unpack_block(struct unpack *u, const void **ret)
{
	ssize_t n = blob_next(u->blob, ret, u->e);

	if (n <= 0) {
		u->rc = (int)n;
		return n;
	}
	u->tar_bytes += (uint64_t)n;
	if (u->tar_bytes > (uint64_t)LIMIT_LAYER_BYTES) {
		u->rc = err_set(u->e, -EMSGSIZE, "the layer is larger than %lld bytes",
				LIMIT_LAYER_BYTES);
		return u->rc;
	}
	if (u->digest)
		digest_add(u->digest, *ret, (size_t)n);
	recipe_add(u->recipe, *ret, (size_t)n, (uint64_t)archive_filter_bytes(u->a, 0));
	unpack_tell(u, false);
	return n;
}

static la_ssize_t unpack_read(struct archive *a, void *arg, const void **ret)
{
	ssize_t n = unpack_block(arg, ret);

	return n < 0 ? ARCHIVE_FATAL : n;
}

static int unpack_failed(struct unpack *u)
{
	const char *text = archive_error_string(u->a);

	if (u->rc < 0)
		return u->rc;
	return err_set(u->e, -EBADMSG, "the layer's tar is corrupt: %s", text ? text : "unknown");
}

static struct tree_meta member_meta(struct archive_entry *entry)
{
	return (struct tree_meta){
		.uid = (uid_t)archive_entry_uid(entry),
		.gid = (gid_t)archive_entry_gid(entry),
		.mode = archive_entry_perm(entry),
		.mtime = {.tv_sec = archive_entry_mtime(entry),
			  .tv_nsec = archive_entry_mtime_nsec(entry)},
	};
}

static int member_xattrs(struct unpack *u, struct archive_entry *entry, int fd)
{
	const char *name;
	const void *value;
	size_t n;
	int rc = 0;

	archive_entry_xattr_reset(entry);
	while (rc == 0 && archive_entry_xattr_next(entry, &name, &value, &n) == ARCHIVE_OK)
		rc = tree_xattr_fd(fd, buf_text(&u->path), name, value, n, u->e);
	return rc;
}

/* Copies a file's content. `exact` is false for a sparse member, which has holes between blocks. */
static int member_content(struct unpack *u, int fd, uint64_t start, bool exact)
{
	const void *p;
	la_int64_t at;
	size_t n;
	int rc;

	while ((rc = archive_read_data_block(u->a, &p, &n, &at)) == ARCHIVE_OK) {
		if (n == 0)
			continue;
		if (exact)
			recipe_match(u->recipe, start + (uint64_t)at, p, n);
		if (!exact && lseek(fd, at, SEEK_SET) < 0)
			return err_sys(u->e, "cannot write %s", buf_text(&u->path));
		rc = exact && u->job->blob->holes ? file_write_sparse(fd, p, n)
						  : file_write_bulk(fd, p, n);
		if (rc < 0)
			return err_code(u->e, rc, "cannot write %s", buf_text(&u->path));
	}
	return rc == ARCHIVE_EOF ? 0 : unpack_failed(u);
}

static int member_file(struct unpack *u, struct archive_entry *entry)
{
	uint64_t start = (uint64_t)archive_filter_bytes(u->a, 0);
	struct tree_meta meta = member_meta(entry);
	int64_t size = archive_entry_size(entry);
	bool exact = archive_entry_sparse_count(entry) == 0;
	const char *path = buf_text(&u->path);
	int fd, rc;

	u->file_bytes += (uint64_t)size;
	if (size < 0 || u->file_bytes > (uint64_t)LIMIT_LAYER_BYTES)
		return err_set(u->e, -EMSGSIZE, "the layer's files are larger than %lld bytes",
			       LIMIT_LAYER_BYTES);
	rc = tree_file(&u->tree, path, &fd, u->e);
	if (rc < 0)
		return rc;
	if (exact)
		recipe_file(u->recipe, start, (uint64_t)size, path);
	rc = member_content(u, fd, start, exact);
	if (rc == 0 && !exact && ftruncate(fd, size) < 0)
		rc = err_sys(u->e, "cannot write %s", path);
	if (rc == 0)
		rc = tree_file_own(path, fd, &meta, u->e);
	if (rc == 0)
		rc = member_xattrs(u, entry, fd);
	if (rc < 0) {
		close(fd);
		return rc;
	}
	/* Start writeback now, so that the sync before the image is published is short. */
	if (size >= EARLY_BYTES)
		(void)sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE);
	return tree_file_end(path, fd, &meta, u->e);
}

static int member_dir(struct unpack *u, struct archive_entry *entry)
{
	struct tree_meta meta = member_meta(entry);
	auto_close int fd = -1;
	int rc;

	/* Like Docker, ignore the member "./": its mode, owner and ACL do not apply to "/". */
	if (u->path.len == 0)
		return 0;
	rc = tree_dir(&u->tree, buf_text(&u->path), &meta, u->e);
	if (rc < 0 || archive_entry_xattr_count(entry) == 0)
		return rc;
	rc = tree_dir_open(&u->tree, buf_text(&u->path), &fd, u->e);
	return rc < 0 ? rc : member_xattrs(u, entry, fd);
}

static int member_put(struct unpack *u, struct archive_entry *entry)
{
	const char *path = buf_text(&u->path), *hardlink = archive_entry_hardlink(entry);
	struct tree_meta meta = member_meta(entry);
	mode_t type = archive_entry_filetype(entry);
	const char *target;
	int rc;

	if (hardlink) {
		rc = tree_path(hardlink, &u->target, u->e);
		if (rc == 0)
			rc = tree_resolve(&u->tree, &u->target, u->e);
		return rc < 0 ? rc : tree_hardlink(&u->tree, path, buf_text(&u->target), u->e);
	}
	switch (type) {
	case AE_IFREG:
		return member_file(u, entry);
	case AE_IFDIR:
		return member_dir(u, entry);
	case AE_IFLNK:
		target = archive_entry_symlink(entry);
		if (!target || *target == '\0')
			return err_set(u->e, -EINVAL, "symbolic link %s has an empty target", path);
		return tree_symlink(&u->tree, path, target, &meta, u->e);
	case AE_IFCHR:
	case AE_IFBLK:
	case AE_IFIFO:
		return tree_node(&u->tree, path, type,
				 type == AE_IFIFO ? 0 : archive_entry_rdev(entry), &meta, u->e);
	default:
		return err_set(u->e, -EINVAL, "%s has a file type that is not allowed in a layer",
			       path);
	}
}

/*
 * Handles a whiteout, which deletes a file of a lower layer. See layer.md in the OCI image
 * specification.
 */
static int member_whiteout(struct unpack *u, const char *base)
{
	char *path = u->path.p, *at = path + (base - path);
	const char *hidden = base + strlen(WHITEOUT);

	if (strcmp(base, WHITEOUT_OPAQUE) == 0) {
		*(at > path ? at - 1 : at) = '\0';
		return tree_opaque(&u->tree, path, u->e);
	}
	if (strncmp(base, WHITEOUT_META, strlen(WHITEOUT_META)) == 0)
		return 0; /* aufs metadata */
	if (*hidden == '\0' || strcmp(hidden, ".") == 0 || strcmp(hidden, "..") == 0)
		return err_set(u->e, -EINVAL, "invalid whiteout \"%.200s\": it names no file",
			       path);
	memmove(at, hidden, strlen(hidden) + 1);
	return tree_whiteout(&u->tree, path, u->e);
}

static int unpack_member(struct unpack *u, struct archive_entry *entry)
{
	const char *name = archive_entry_pathname(entry), *slash, *base;
	uint64_t max = u->job->max_members ? u->job->max_members : LIMIT_LAYER_ENTRIES;
	int rc;

	if (++u->n_members > max)
		return err_set(u->e, -EMSGSIZE, "the layer has more than %llu members",
			       (unsigned long long)max);
	if (!name)
		return err_set(u->e, -EINVAL, "a member of the layer has no name");
	/* chown(2) treats the ID -1 as "do not change". */
	if (archive_entry_uid(entry) < 0 || archive_entry_uid(entry) >= UINT32_MAX ||
	    archive_entry_gid(entry) < 0 || archive_entry_gid(entry) >= UINT32_MAX)
		return err_set(u->e, -EINVAL, "member \"%.200s\" has an invalid UID or GID", name);
	rc = tree_path(name, &u->path, u->e);
	if (rc < 0)
		return rc;
	if (strncmp(buf_text(&u->path), WHITEOUT_META "plnk/", 13) == 0)
		return 0;
	rc = tree_resolve(&u->tree, &u->path, u->e);
	if (rc < 0)
		return rc;
	slash = u->path.len ? strrchr(u->path.p, '/') : NULL;
	base = slash ? slash + 1 : buf_text(&u->path);
	if (strncmp(base, WHITEOUT, strlen(WHITEOUT)) == 0)
		return member_whiteout(u, base);
	return member_put(u, entry);
}

static int unpack_members(struct unpack *u)
{
	struct archive_entry *entry;
	const void *ignored;
	ssize_t n;
	int rc;

	for (;;) {
		rc = archive_read_next_header(u->a, &entry);
		if (rc == ARCHIVE_EOF)
			break;
		/*
		 * Names are bytes. libarchive converts a pax name to the locale's character set,
		 * which for UTF-8 includes normalization to NFC. The daemon runs in the C locale,
		 * where a non-ASCII name cannot be converted: it is kept as it is, with a warning.
		 * The exception is glibc's: it drops U+E0000 to U+E007F from an otherwise ASCII
		 * name.
		 */
		if (rc != ARCHIVE_OK && rc != ARCHIVE_WARN)
			return unpack_failed(u);
		rc = unpack_member(u, entry);
		if (rc < 0)
			return rc;
	}
	/* The bytes after the end-of-archive marker are part of the digest. */
	while ((n = unpack_block(u, &ignored)) > 0)
		;
	return n < 0 ? (int)n : tree_finish(&u->tree, u->e);
}

static int unpack_verify(struct unpack *u)
{
	char text[DIGEST_TEXT_LEN + 1];

	if (u->digest)
		digest_end(u->digest, text);
	else
		memcpy(text, u->job->blob->digest, sizeof text);
	if (strcmp(text, u->job->diff_id) != 0)
		return err_set(u->e, -EBADMSG,
			       "digest mismatch: the layer's diff ID is %s, but the image "
			       "configuration expects %s",
			       text, u->job->diff_id);
	return 0;
}

/* Copies a blob out of the archive that contains it. */
static int blob_copy(const struct ingest_blob *blob, int layer_dir, struct err *e)
{
	auto_close int fd =
		openat(layer_dir, LAYER_BLOB, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	off_t from = (off_t)blob->start;
	uint64_t left = blob->size;
	int rc = fd < 0 ? -errno : file_room(fd, left);

	if (rc < 0)
		return err_code(e, rc, "cannot store the layer's blob");
	while (left > 0) {
		ssize_t n = copy_file_range(blob->fd, &from, fd, NULL, left, 0);

		/* The archive may be on another file system. */
		if (n < 0 && (errno == EXDEV || errno == EINVAL || errno == EOPNOTSUPP))
			n = sendfile(fd, blob->fd, &from, left);
		if (n <= 0)
			return n < 0 ? err_sys(e, "cannot store the layer's blob")
				     : err_set(e, -EIO,
					       "the archive was truncated while it was being read");
		left -= (uint64_t)n;
	}
	return 0;
}

/*
 * Saves what is needed to reproduce the layer. That is the recipe for an uncompressed layer, if one
 * is possible, and otherwise the original blob. Compressing again would not give the same bytes.
 */
static int unpack_keep(struct unpack *u)
{
	int rc = !u->recipe || u->tree.replaced ? -ENOTSUP : recipe_end(u->recipe, u->e);

	if (rc != -ENOTSUP)
		return rc;
	(void)unlinkat(u->job->layer_dir, RECIPE_NAME, 0);
	if (u->job->blob->arrival)
		layer_digest_note(u->job->layer_dir, u->job->blob->digest);
	if (!u->job->blob->file)
		return blob_copy(u->job->blob, u->job->layer_dir, u->e);
	if (linkat(u->job->blob->dir, u->job->blob->file, u->job->layer_dir, LAYER_BLOB, 0) < 0)
		return err_sys(u->e, "cannot store the layer's blob");
	return 0;
}

static int unpack_run(struct unpack *u)
{
	int rc;

	if (archive_read_open(u->a, u, NULL, unpack_read, NULL) != ARCHIVE_OK)
		return unpack_failed(u);
	rc = unpack_members(u);
	if (rc == 0)
		rc = unpack_verify(u);
	return rc < 0 ? rc : unpack_keep(u);
}

/* Opens the blob. `file` is its descriptor if it has a file of its own. */
static int unpack_source(struct unpack *u, int file)
{
	const struct ingest_blob *b = u->job->blob;
	struct blob_source from = {.fd = file, .arrival = b->arrival};
	struct stat st;

	if (!b->file) {
		from = (struct blob_source){.fd = b->fd, .start = b->start, .size = b->size};
	} else if (b->arrival) {
		from.size = b->arrival->size;
	} else {
		if (fstat(file, &st) < 0)
			return err_sys(u->e, "cannot stat the layer's blob");
		from.size = (uint64_t)st.st_size;
	}
	u->blob_size = from.size;
	return blob_open(&from, &u->blob, u->e);
}

static int unpack_open(struct unpack *u, int file, int *ret_root)
{
	int rc = unpack_source(u, file);

	if (rc < 0)
		return rc;
	if (!blob_is_plain(u->blob))
		u->digest = digest_new();
	if (mkdirat(u->job->layer_dir, LAYER_DIFF, 0700) < 0)
		return err_sys(u->e, "cannot create the layer's directory");
	*ret_root = openat(u->job->layer_dir, LAYER_DIFF, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (*ret_root < 0)
		return err_sys(u->e, "cannot open the layer's directory");
	rc = tree_init(&u->tree, *ret_root, u->job->lowers, u->e);
	if (rc < 0 || u->digest)
		return rc;
	return recipe_writer_open(u->job->layer_dir, &u->recipe, u->e);
}

int layer_unpack(const struct layer_job *job, int64_t *ret_size, struct err *e)
{
	auto_close int file = job->blob->file ? openat(job->blob->dir, job->blob->file,
						       O_RDONLY | O_NOFOLLOW | O_CLOEXEC)
					      : -1;
	auto_close int root = -1;
	struct unpack u = {.job = job,
			   .path = BUF_INIT(PATH_MAX),
			   .target = BUF_INIT(PATH_MAX),
			   .tree.parent = -1,
			   .told_ms = clock_mono_ms(),
			   .e = e};
	int rc;

	if (job->blob->file && file < 0)
		return err_sys(e, "cannot open the layer's blob");
	u.a = archive_read_new();
	if (!u.a)
		abort();
	(void)archive_read_support_format_tar(u.a);
	(void)archive_read_support_format_empty(u.a);
	rc = unpack_open(&u, file, &root);
	if (rc == 0)
		rc = unpack_run(&u);
	if (rc == 0) {
		*ret_size = (int64_t)u.file_bytes;
		unpack_tell(&u, true);
	}
	(void)archive_read_free(u.a);
	recipe_writer_close(u.recipe);
	tree_done(&u.tree);
	digest_free(u.digest);
	blob_close(u.blob);
	buf_done(&u.path);
	buf_done(&u.target);
	return rc;
}
