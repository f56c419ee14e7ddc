/*
 * Unpacking a layer. See layer.h.
 *
 * The tar is read in one pass. Each block is decompressed, hashed, passed to the recipe writer and
 * parsed. The members are created through tree.h. What a member means is defined by dockerd's
 * overlay2 driver; the README lists the exceptions.
 */
#include "runtime/image/layer/layer.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/limits/image.h"
#include "base/tar/tar_reader.h"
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
#define WHITEOUT_OPAQUE ".wh..wh..opq"

struct unpack {
	const struct layer_job *job;
	struct blob_source source;
	struct blob *blob;
	struct tar_reader *tar;
	struct digest *digest; /* NULL if the blob is uncompressed, so its digest is the diff ID */
	struct recipe_writer *recipe; /* NULL if the blob will be kept */
	uint64_t recorded;            /* the offset in the tar that the recipe has reached */
	struct tree tree;
	struct buf path;
	struct buf target;
	const char *block_end; /* of the latest block, whose offset is `tar_bytes` */
	uint64_t tar_bytes;
	uint64_t file_bytes;
	uint64_t n_members;
	uint64_t reported_ms;
	struct err *e;
};

static void unpack_report_progress(struct unpack *u, bool end)
{
	uint64_t now = clock_mono_ms(), done = blob_position(u->blob);

	if (!u->job->blob->progress)
		return;
	/* Report 100% only once, at the end. */
	if (!end && (now < u->reported_ms + PROGRESS_MS || done >= u->source.size))
		return;
	u->reported_ms = now;
	u->job->blob->progress(u->job->blob->progress_arg, u->job->diff_id, done, u->source.size);
}

/* Adds the latest block's bytes before the offset `until` to the recipe, unless it has them. */
static void unpack_record(struct unpack *u, uint64_t until)
{
	if (!u->recipe || until <= u->recorded)
		return;
	recipe_write_literal(u->recipe, u->block_end - (u->tar_bytes - u->recorded),
			     (size_t)(until - u->recorded));
	u->recorded = until;
}

/* Reads and hashes the next block of the tar. Returns its length, or 0 at the end. */
static ssize_t unpack_block(void *arg, const void **ret, struct err *e)
{
	struct unpack *u = arg;
	ssize_t n = cancel_check(u->job->cancel, e);

	if (n < 0)
		return n;
	unpack_record(u, u->tar_bytes);
	n = blob_next(u->blob, ret, e);
	if (n <= 0)
		return n;
	u->block_end = (const char *)*ret + n;
	u->tar_bytes += (uint64_t)n;
	if (u->tar_bytes > (uint64_t)LIMIT_LAYER_BYTES)
		return err_set(e, -EMSGSIZE, "the layer is larger than %lld bytes",
			       LIMIT_LAYER_BYTES);
	if (u->digest)
		digest_add(u->digest, *ret, (size_t)n);
	unpack_report_progress(u, false);
	return n;
}

static int member_content(struct unpack *u, int fd, int64_t size)
{
	bool sparse = tar_reader_is_sparse(u->tar);
	const char *path = buf_text(&u->path);
	const void *p;
	int64_t at;
	ssize_t n;

	/* The file cannot stand in for a sparse member's bytes, so those go into the recipe. */
	if (u->recipe && !sparse) {
		unpack_record(u, tar_reader_offset(u->tar));
		recipe_write_file(u->recipe, (uint64_t)size, path);
		u->recorded += (uint64_t)size;
	}
	while ((n = tar_reader_data(u->tar, &p, &at, u->e)) > 0) {
		int rc;

		if (sparse && lseek(fd, at, SEEK_SET) < 0)
			return err_sys(u->e, "cannot write %s", path);
		rc = !sparse && u->job->blob->holes ? file_write_sparse(fd, p, (size_t)n)
						    : file_write_bulk(fd, p, (size_t)n);
		if (rc < 0)
			return err_code(u->e, rc, "cannot write %s", path);
	}
	if (n == 0 && sparse && ftruncate(fd, size) < 0)
		return err_sys(u->e, "cannot write %s", path);
	return (int)n;
}

static int member_file(struct unpack *u, int64_t size, const struct file_meta *meta)
{
	const char *path = buf_text(&u->path);
	auto_close int fd = -1;
	int rc;

	u->file_bytes += (uint64_t)size;
	if (u->file_bytes > (uint64_t)LIMIT_LAYER_BYTES)
		return err_set(u->e, -EMSGSIZE, "the layer's files are larger than %lld bytes",
			       LIMIT_LAYER_BYTES);
	fd = tree_create(&u->tree, path, meta, u->e);
	rc = fd < 0 ? fd : member_content(u, fd, size);
	if (rc == 0)
		rc = tree_set_meta(fd, path, meta, META_ALL, u->e);
	if (rc < 0)
		return rc;
	/* Start writeback now, so that the sync before the image is published is short. */
	if (size >= EARLY_BYTES)
		(void)sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE);
	return close(TAKE_FD(fd)) < 0 ? err_sys(u->e, "cannot write file %s", path) : 0;
}

static int member_put(struct unpack *u, const struct tar_member *m)
{
	struct file_meta meta = tar_member_meta(m);
	const char *path = buf_text(&u->path);
	int rc;

	meta.mtime = tree_mtime(m->mtime, m->type == TAR_SYMLINK);
	if (m->type == TAR_FILE)
		return member_file(u, m->size, &meta);
	if (m->type == TAR_SYMLINK && *m->link == '\0')
		return err_set(u->e, -EINVAL, "symbolic link %s has an empty target", path);
	if (m->type != TAR_HARDLINK)
		return tree_create(&u->tree, path, &meta, u->e);
	rc = tree_path(m->link, &u->target, u->e);
	if (rc == 0)
		rc = tree_resolve(&u->tree, &u->target, u->e);
	return rc < 0 ? rc : tree_hardlink(&u->tree, path, buf_text(&u->target), &meta, u->e);
}

/*
 * Handles a whiteout, which deletes a file of a lower layer. See layer.md in the OCI image
 * specification.
 */
static int member_whiteout(struct unpack *u, char *base)
{
	const char *hidden = base + strlen(WHITEOUT);
	char *path = u->path.p;

	if (strcmp(base, WHITEOUT_OPAQUE) == 0) {
		if (base == path) /* overlayfs has no opaque root */
			return 0;
		base[-1] = '\0';
		return tree_opaque(&u->tree, path, u->e);
	}
	if (*hidden == '\0' || strcmp(hidden, ".") == 0 || strcmp(hidden, "..") == 0)
		return err_set(u->e, -EINVAL, "invalid whiteout \"%.200s\": it names no file",
			       path);
	memmove(base, hidden, strlen(hidden) + 1);
	return tree_whiteout(&u->tree, path, u->e);
}

static int unpack_member(struct unpack *u, const struct tar_member *m)
{
	uint64_t max = u->job->max_members ? u->job->max_members : LIMIT_LAYER_ENTRIES;
	char *base;
	int rc;

	if (++u->n_members > max)
		return err_set(u->e, -EMSGSIZE, "the layer has more than %llu members",
			       (unsigned long long)max);
	rc = tree_path(m->name, &u->path, u->e);
	/* Ignore the member "./": its mode, owner and ACL do not apply to "/". */
	if (rc < 0 || u->path.len == 0)
		return rc;
	rc = tree_resolve(&u->tree, &u->path, u->e);
	if (rc < 0)
		return rc;
	base = strrchr(u->path.p, '/');
	base = base ? base + 1 : u->path.p;
	if (strncmp(base, WHITEOUT, strlen(WHITEOUT)) == 0)
		return member_whiteout(u, base);
	return member_put(u, m);
}

static int unpack_members(struct unpack *u)
{
	const struct tar_member *m;
	const void *ignored;
	ssize_t n;

	while ((n = tar_reader_next(u->tar, &m, u->e)) > 0) {
		int rc = unpack_member(u, m);

		if (rc < 0)
			return rc;
	}
	if (n < 0)
		return (int)n;
	/* The bytes after the end-of-archive marker are part of the digest. */
	while ((n = unpack_block(u, &ignored, u->e)) > 0)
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
	const struct content_copy copy = {.in = blob->fd, .out = fd, .share = true};
	int rc = fd < 0 ? -errno : file_check_space(fd, blob->size);

	if (rc == 0)
		rc = content_copy_range(&copy, (off_t)blob->start, blob->size);
	if (rc == -ENODATA)
		return err_set(e, -EIO, "the archive was truncated while it was being read");
	return rc < 0 ? err_code(e, rc, "cannot store the layer's blob") : 0;
}

/* Stores the decompressed tar as the layer's blob. */
static int blob_store_plain(struct unpack *u)
{
	auto_close int fd = openat(u->job->layer_dir, LAYER_BLOB,
				   O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	const void *p;
	ssize_t n;

	if (fd < 0)
		return err_sys(u->e, "cannot store the layer's blob");
	blob_close_at(&u->blob);
	n = blob_open(&u->source, &u->blob, u->e);
	while (n >= 0 && (n = blob_next(u->blob, &p, u->e)) > 0) {
		int rc = file_write_bulk(fd, p, (size_t)n);

		if (rc < 0)
			return err_code(u->e, rc, "cannot store the layer's blob");
	}
	return (int)n;
}

/*
 * Saves what is needed to reproduce the layer. For gzip and zstd that is the original blob, because
 * compressing again would not give the same bytes. bzip2 and xz have no media type, so such a layer
 * is kept like an uncompressed one: as a recipe if one is possible, and otherwise as a tar.
 */
static int unpack_keep(struct unpack *u)
{
	if (u->recipe && !u->tree.replaced)
		return recipe_end(u->recipe, u->e);
	(void)unlinkat(u->job->layer_dir, RECIPE_NAME, 0);
	if (u->recipe && blob_compression(u->blob) != TAR_PLAIN)
		return blob_store_plain(u);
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
	int rc = unpack_members(u);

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
	from.verified = true;
	u->source = from;
	return blob_open(&from, &u->blob, u->e);
}

static int unpack_open(struct unpack *u, int file, int *ret_root)
{
	int rc = unpack_source(u, file);
	enum tar_compression compression;

	if (rc < 0)
		return rc;
	compression = blob_compression(u->blob);
	if (compression != TAR_PLAIN)
		u->digest = digest_new();
	if (mkdirat(u->job->layer_dir, LAYER_DIFF, 0700) < 0)
		return err_sys(u->e, "cannot create the layer's directory");
	*ret_root = openat(u->job->layer_dir, LAYER_DIFF, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (*ret_root < 0)
		return err_sys(u->e, "cannot open the layer's directory");
	rc = tree_init(&u->tree, *ret_root, NULL, u->e);
	if (rc < 0 || compression == TAR_GZIP || compression == TAR_ZSTD)
		return rc;
	return recipe_writer_open(u->job->layer_dir, &u->recipe, u->e);
}

int layer_unpack(const struct layer_job *job, struct layer_unpacked *ret, struct err *e)
{
	auto_close int file = job->blob->file ? openat(job->blob->dir, job->blob->file,
						       O_RDONLY | O_NOFOLLOW | O_CLOEXEC)
					      : -1;
	auto_close int root = -1;
	struct unpack u = {.job = job,
			   .path = BUF_INIT(PATH_MAX),
			   .target = BUF_INIT(PATH_MAX),
			   .reported_ms = clock_mono_ms(),
			   .e = e};
	int rc;

	if (job->blob->file && file < 0)
		return err_sys(e, "cannot open the layer's blob");
	u.tar = tar_reader_new(unpack_block, &u);
	rc = unpack_open(&u, file, &root);
	if (rc == 0)
		rc = unpack_run(&u);
	if (rc == 0) {
		*ret = (struct layer_unpacked){(int64_t)u.file_bytes, u.tree.whiteouts};
		unpack_report_progress(&u, true);
	}
	tar_reader_free(u.tar);
	recipe_writer_close(u.recipe);
	tree_done(&u.tree);
	digest_free(u.digest);
	blob_close(u.blob);
	buf_done(&u.path);
	buf_done(&u.target);
	return rc;
}

int layer_prune_whiteouts(int layer_dir, const struct strs *lowers, struct err *e)
{
	auto_close int root = open_below(layer_dir, LAYER_DIFF, O_RDONLY | O_DIRECTORY);

	if (root < 0)
		return err_code(e, root, "cannot open the layer's directory");
	return tree_prune_whiteouts(root, lowers, e);
}
