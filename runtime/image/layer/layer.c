/*
 * Unpacking a layer. See layer.h.
 *
 * The tar is read in one pass. One confined process decompresses each block, and another creates
 * the files (layer_extract.c). Between the two, the daemon hashes the block and writes the recipe.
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
#include "runtime/image/layer/blob.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/layer/layer_extract.h"
#include "runtime/image/layer/recipe.h"
#include "runtime/image/layer/tree_impl.h"

#define LAYER_BLOB "blob"
#define LAYER_DIFF "diff"
#define PROGRESS_MS 200

struct unpack {
	const struct layer_job *job;
	struct layer_processes *processes;
	struct blob_source source;
	struct blob *blob;
	int root;
	struct digest *digest; /* NULL if the blob is uncompressed, so its digest is the diff ID */
	struct recipe_writer *recipe; /* NULL if the blob will be kept */
	uint64_t recorded;            /* the offset in the tar that the recipe has reached */
	const char *block_end;        /* of the latest block, whose offset is `tar_bytes` */
	uint64_t tar_bytes;
	struct layer_unpacked result;
	bool replaced; /* a member has overwritten an earlier one */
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

/* Reads the next block of the tar. Returns its length, or 0 at the end. */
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
	unpack_report_progress(u, false);
	return n;
}

static void unpack_hash(void *arg, const void *p, size_t n)
{
	struct unpack *u = arg;

	if (u->digest)
		digest_add(u->digest, p, n);
}

static int unpack_record_file(struct unpack *u, const struct unpack_report *r, struct err *e)
{
	if (!u->recipe || r->offset < u->recorded || r->offset > u->tar_bytes)
		return unpack_invalid(e);
	unpack_record(u, r->offset);
	recipe_write_file(u->recipe, r->size, r->name);
	u->recorded += r->size;
	return 0;
}

static int unpack_set_opaque(const struct unpack *u, const char *path, struct err *e)
{
	auto_close int fd = open_below(u->root, path, O_RDONLY | O_DIRECTORY);

	return fd < 0 ? err_code(e, fd, "cannot open directory %s", path)
		      : tree_set_opaque(fd, path, e);
}

static int unpack_on_report(void *arg, const struct unpack_report *r, struct err *e)
{
	struct unpack *u = arg;

	if (r->size > (uint64_t)LIMIT_LAYER_BYTES || strlen(r->name) >= PATH_MAX)
		return unpack_invalid(e);
	switch (r->type) {
	case LAYER_REPORT_FILE:
		return unpack_record_file(u, r, e);
	case LAYER_REPORT_OPAQUE:
		return unpack_set_opaque(u, r->name, e);
	case LAYER_REPORT_WHITEOUTS:
		u->result.whiteouts = true;
		return 0;
	case LAYER_REPORT_REPLACED:
		u->replaced = true;
		return 0;
	case LAYER_REPORT_SIZE:
		u->result.size = (int64_t)r->size;
		return 0;
	default:
		return unpack_invalid(e);
	}
}

static int unpack_members(struct unpack *u)
{
	struct layer_extract_params params;
	const struct unpack_job job = {.task = &layer_extract_task,
				       .root = u->root,
				       .params = &params,
				       .params_size = sizeof params,
				       .input = unpack_block,
				       .sent = unpack_hash,
				       .report = unpack_on_report,
				       .arg = u,
				       .check = u->source.check,
				       .process = &u->processes->extractor};
	const void *p = NULL;
	ssize_t n;

	memset(&params, 0, sizeof params); /* the padding is sent too */
	params.max_members = u->job->max_members ? u->job->max_members : LIMIT_LAYER_ENTRIES;
	params.holes = u->job->blob->holes;
	params.report_files = u->recipe != NULL;
	n = unpack_run(&job, u->e);
	/* The bytes after the end-of-archive marker are part of the digest. */
	while (n >= 0 && (n = unpack_block(u, &p, u->e)) > 0)
		unpack_hash(u, p, (size_t)n);
	return n == 0 && u->recorded > u->tar_bytes ? unpack_invalid(u->e) : (int)n;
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

/* Stores the decompressed tar as the layer's blob. The decoder could give other bytes this time. */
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

		unpack_hash(u, p, (size_t)n);
		if (rc < 0)
			return err_code(u->e, rc, "cannot store the layer's blob");
	}
	return n < 0 ? (int)n : unpack_verify(u);
}

/*
 * Saves what is needed to reproduce the layer. For gzip and zstd that is the original blob, because
 * compressing again would not give the same bytes. bzip2 and xz have no media type, so such a layer
 * is kept like an uncompressed one: as a recipe if one is possible, and otherwise as a tar.
 */
static int unpack_keep(struct unpack *u)
{
	if (u->recipe && !u->replaced)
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
	from.check = (struct unpack_check){unpack_check_cancel, u->job->cancel};
	from.process = &u->processes->decoder;
	from.consumer = &u->processes->extractor;
	u->source = from;
	return blob_open(&from, &u->blob, u->e);
}

static int unpack_open(struct unpack *u, int file)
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
	u->root = openat(u->job->layer_dir, LAYER_DIFF, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (u->root < 0)
		return err_sys(u->e, "cannot open the layer's directory");
	if (compression == TAR_GZIP || compression == TAR_ZSTD)
		return 0;
	return recipe_writer_open(u->job->layer_dir, &u->recipe, u->e);
}

void layer_processes_done(struct layer_processes *p)
{
	unpack_process_done(&p->decoder);
	unpack_process_done(&p->extractor);
}

int layer_unpack(const struct layer_job *job, struct layer_unpacked *ret, struct err *e)
{
	auto_close int file = job->blob->file ? openat(job->blob->dir, job->blob->file,
						       O_RDONLY | O_NOFOLLOW | O_CLOEXEC)
					      : -1;
	struct layer_processes own = {0};
	struct unpack u = {.job = job,
			   .processes = job->processes ? job->processes : &own,
			   .root = -1,
			   .reported_ms = clock_mono_ms(),
			   .e = e};
	int rc;

	if (job->blob->file && file < 0)
		return err_sys(e, "cannot open the layer's blob");
	rc = unpack_open(&u, file);
	if (rc == 0)
		rc = unpack_members(&u);
	if (rc == 0)
		rc = unpack_verify(&u);
	if (rc == 0)
		rc = unpack_keep(&u);
	if (rc == 0) {
		*ret = u.result;
		unpack_report_progress(&u, true);
	}
	recipe_writer_close(u.recipe);
	digest_free(u.digest);
	blob_close(u.blob);
	fd_close_at(&u.root);
	if (rc < 0 || !job->processes)
		layer_processes_done(u.processes);
	return rc;
}

int layer_prune_whiteouts(int layer_dir, const struct strs *lowers, struct err *e)
{
	auto_close int root = open_below(layer_dir, LAYER_DIFF, O_RDONLY | O_DIRECTORY);

	if (root < 0)
		return err_code(e, root, "cannot open the layer's directory");
	return tree_prune_whiteouts(root, lowers, e);
}
