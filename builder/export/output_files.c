/*
 * The outputs that send the root file system of a build's result to the client. See output.h.
 */
#include <fcntl.h>
#include <limits.h>
#include <string.h>

#include "base/clock.h"
#include "base/fs/below.h"
#include "base/limits/copy.h"
#include "base/tar/tar.h"
#include "base/tar/tar_pack.h"
#include "builder/export/output.h"

#define BLOCK (256u << 10)
#define REPORT_MS 100

/* ---- The client's file ---- */

static int client_lacks(const char *what, struct err *e)
{
	return err_set(e, -ENOSYS,
		       "this client cannot receive %s; use docker buildx or shoal build", what);
}

int output_file_open(const struct exporting *x, struct output_file *ret, struct err *e)
{
	const struct build_client *client = x->job->client;

	*ret = (struct output_file){.x = x, .status.name = "sending tarball"};
	if (!client->ops->output_file)
		return client_lacks("a file", e);
	return client->ops->output_file(client, x->position, x->job->cancel, &ret->stream, e);
}

int output_file_write(void *arg, const void *p, size_t n, struct err *e)
{
	struct output_file *f = arg;
	uint64_t now_ms = clock_mono_ms();

	if (now_ms - f->reported_ms >= REPORT_MS) {
		f->reported_ms = now_ms;
		progress_status(f->x->job->progress, f->x->vertex, &f->status);
	}
	f->status.current += (int64_t)n;
	return n ? f->stream->write(f->stream, p, n, e) : 0;
}

int output_file_close(struct output_file *f, int status, struct err *e)
{
	if (status == 0)
		status = f->stream->finish(f->stream, e);
	f->stream->free(f->stream);
	f->status.completed = true;
	progress_status(f->x->job->progress, f->x->vertex, &f->status);
	return status;
}

/* ---- The mounted results ---- */

struct mounts {
	LIST_OF(struct filesync_root) roots; /* sorted by prefix */
	struct strs prefixes;
};

static void mounts_done(struct mounts *m)
{
	LIST_EACH (root, &m->roots)
		fd_close_at(&root->dir);
	free(m->roots.v);
	strs_done(&m->prefixes);
}

static int root_order(const void *a, const void *b)
{
	return strcmp(((const struct filesync_root *)a)->prefix,
		      ((const struct filesync_root *)b)->prefix);
}

/* Returns 1 and appends a path that both trees have, other than a directory, or 0 or -errno. */
static int trees_overlap(int first, int second, unsigned depth, struct buf *path)
{
	auto_dir_names names = {0};
	size_t len = path->len;
	int rc = depth > LIMIT_COPY_DEPTH ? -ENAMETOOLONG
					  : dir_names_read(first, LIMIT_COPY_NAMES, &names);

	for (size_t i = 0; rc == 0 && i < names.n; i++) {
		const int flags = O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
		auto_close int a = openat(first, names.v[i], flags);
		auto_close int b = openat(second, names.v[i], flags);

		if (b < 0 && errno == ENOENT)
			continue;
		buf_cut(path, len);
		(void)buf_addf(path, "/%s", names.v[i]);
		rc = a < 0 || b < 0 ? 1 : trees_overlap(a, b, depth + 1, path);
	}
	return rc;
}

/* Checks that the platforms can share a directory. */
static int mounts_check_disjoint(const struct exporting *x, const struct mounts *m, struct err *e)
{
	for (size_t i = 1; i < m->roots.n; i++) {
		for (size_t j = 0; j < i; j++) {
			auto_buf path = BUF_INIT(PATH_MAX);
			int rc = trees_overlap(m->roots.v[j].dir, m->roots.v[i].dir, 0, &path);

			if (rc < 0)
				return err_code(e, rc, "cannot read %.200s", buf_text(&path));
			if (rc > 0)
				return err_set(e, -EEXIST,
					       "cannot merge the platforms: both %.60s and %.60s "
					       "have %.200s; "
					       "rename it, or remove platform-split=false",
					       x->result->images.v[j].platform,
					       x->result->images.v[i].platform, buf_text(&path));
		}
	}
	return 0;
}

static int mounts_open(const struct exporting *x, struct mounts *ret, struct err *e)
{
	bool split = x->output->split_given ? x->output->split : x->indexed;

	LIST_EACH (image, &x->result->images) {
		struct filesync_root root = {0};
		struct build_state state;
		int rc = cache_handle_export(x->job->handle, &image->state, x->job->cancel, &state,
					     e);

		if (rc == 0)
			rc = cache_handle_mount(x->job->handle, &state, &root.dir, NULL, e);
		if (rc < 0)
			return rc;
		strs_add(&ret->prefixes, image->platform);
		for (char *slash; (slash = strchr(ret->prefixes.v[ret->roots.n], '/'));)
			*slash = '_';
		root.prefix = split ? ret->prefixes.v[ret->roots.n] : NULL;
		*LIST_ADD(&ret->roots) = root;
	}
	if (!split)
		return mounts_check_disjoint(x, ret, e);
	if (ret->roots.n > 1)
		qsort(ret->roots.v, ret->roots.n, sizeof *ret->roots.v, root_order);
	return 0;
}

/* ---- A directory ---- */

struct copying {
	const struct exporting *x;
	struct build_status status;
};

static void copying_report(void *arg, uint64_t bytes)
{
	struct copying *c = arg;

	c->status.current = (int64_t)bytes;
	progress_status(c->x->job->progress, c->x->vertex, &c->status);
}

int output_local(const struct exporting *x, struct err *e)
{
	const struct build_client *client = x->job->client;
	struct copying c = {.x = x, .status.name = "copying files"};
	struct filesync_source source = {.progress = {copying_report, &c}};
	CLEANUP(mounts_done) struct mounts m = {0};
	int rc = client->ops->output_dir ? mounts_open(x, &m, e) : client_lacks("a directory", e);

	if (rc < 0)
		return rc;
	copying_report(&c, 0);
	/* Roots without a prefix cannot share a transfer, but the client merges what it receives.
	 */
	source.n_roots = m.roots.v[0].prefix ? m.roots.n : 1;
	for (size_t i = 0; rc == 0 && i < m.roots.n; i += source.n_roots) {
		source.roots = &m.roots.v[i];
		rc = client->ops->output_dir(client, x->position, &source, x->job->cancel, e);
	}
	c.status.completed = true;
	progress_status(x->job->progress, x->vertex, &c.status);
	return rc;
}

/* ---- A tar ---- */

static int tar_piece_write(struct output_file *f, const struct tar_piece *piece, char *block,
			   struct err *e)
{
	int rc = output_file_write(f, piece->p, piece->len, e);

	for (uint64_t left = piece->file_len; rc == 0 && left > 0;) {
		ssize_t n = read(piece->file, block, MIN_OF(left, BLOCK));

		if (n <= 0)
			return err_code(e, n < 0 ? -errno : -EIO,
					"cannot read a file of the result");
		left -= (uint64_t)n;
		rc = output_file_write(f, block, (size_t)n, e);
	}
	return rc;
}

static int tar_prefix_write(struct output_file *f, const char *prefix, struct err *e)
{
	const int64_t *epoch_s = f->x->job->request->epoch_s;
	auto_free char *name = xasprintf("%s/", prefix);
	const struct tar_member m = {
		.name = name,
		.type = TAR_DIRECTORY,
		.mode = 0755,
		.mtime.tv_sec = epoch_s ? *epoch_s : clock_wall_ns() / NS_PER_SEC,
	};
	auto_buf header = BUF_INIT(BLOCK);

	(void)tar_header_write(&m, &header);
	return output_file_write(f, header.p, header.len, e);
}

static int tar_root_write(struct output_file *f, struct filesync_root *root, struct err *e)
{
	struct tar_pack *pack = tar_pack_new(TAKE_FD(root->dir), str_or_empty(root->prefix), 0);
	auto_free char *block = xmalloc(BLOCK);
	struct tar_piece piece;
	int rc = root->prefix ? tar_prefix_write(f, root->prefix, e) : 0;

	tar_pack_content_only(pack, f->x->job->request->epoch_s);
	while (rc == 0 && (rc = tar_pack_next(pack, &piece, e)) > 0)
		rc = tar_piece_write(f, &piece, block, e);
	tar_pack_free(pack);
	return rc;
}

int output_tar(const struct exporting *x, struct err *e)
{
	static const char end[TAR_END];
	CLEANUP(mounts_done) struct mounts m = {0};
	struct output_file f;
	int rc = mounts_open(x, &m, e);

	if (rc == 0)
		rc = output_file_open(x, &f, e);
	if (rc != 0)
		return rc;
	for (size_t i = 0; rc == 0 && i < m.roots.n; i++)
		rc = tar_root_write(&f, &m.roots.v[i], e);
	if (rc == 0)
		rc = output_file_write(&f, end, sizeof end, e);
	return output_file_close(&f, rc, e);
}
