/*
 * Copying files from the client's directories. See local.h.
 */
#include "builder/source/local.h"

#include <string.h>

#include "base/limits/build/source.h"
#include "base/path/path_pattern.h"

struct transfer {
	struct build_progress *progress;
	struct build_vertex *vertex;
	struct build_status status;
};

static void transfer_report(void *arg, uint64_t bytes)
{
	struct transfer *t = arg;

	t->status.current = (int64_t)bytes;
	progress_status(t->progress, t->vertex, &t->status);
}

static int transfer_run(const struct build_job *job, struct build_vertex *v, const char *mount,
			const struct filesync_filter *filter, struct filesync_target target,
			struct err *e)
{
	auto_free char *name = xasprintf("transferring %s:", mount);
	struct transfer t = {job->progress, v, {.name = name}};
	int rc;

	if (!job->client->ops->sync)
		return err_set(e, -ENOENT, "the client offers no directory \"%s\"", mount);
	target.progress = (struct filesync_progress){transfer_report, &t};
	target.cancel = job->cancel;
	transfer_report(&t, 0);
	rc = job->client->ops->sync(job->client, mount, filter, &target, job->cancel, e);
	t.status.completed = true;
	progress_status(job->progress, v, &t.status);
	return rc;
}

int local_fetch(const struct build_job *job, struct build_vertex *v, const char *mount,
		const struct strs *names, struct source_tree **ret, struct err *e)
{
	auto_free char *description = xasprintf("local source for %s", mount);
	CLEANUP(filesync_filter_done) struct filesync_filter filter = {0};
	struct filesync_target target = {.max_bytes = LIMIT_BUILD_DEFINITION};
	auto_source_tree *t = NULL;
	int rc = source_tree_temporary(job, description, &t, e);

	if (rc < 0)
		return rc;
	STRS_EACH (name, names) {
		auto_free char *clean = path_normalize(name + strspn(name, "/"));

		*LIST_ADD(&filter.follow) = filesync_literal(clean);
	}
	target.dir = t->tree.root;
	rc = transfer_run(job, v, mount, &filter, target, e);
	if (rc == -EFBIG)
		return err_set(e, rc, "cannot read %s: it is larger than %u bytes", names->v[0],
			       LIMIT_BUILD_DEFINITION);
	if (rc == 0)
		*ret = TAKE_PTR(t);
	return rc;
}

/* Converts the paths of a Dockerfile to patterns. Leaves `ret` empty if all files are needed. */
static void follow_fill(const struct strs *paths, struct strs *ret)
{
	if (paths->n > LIMIT_SYNC_FOLLOW)
		return;
	STRS_EACH (path, paths) {
		auto_free char *absolute = xasprintf("/%s", path),
			       *clean = path_normalize(absolute);
		size_t n = strlen(clean);

		/* The client would take "!" for a negation, and trim spaces. */
		if (n == 1 || clean[1] == '!' || clean[1] == ' ' || clean[n - 1] == ' ') {
			strs_done(ret);
			return;
		}
		strs_add(ret, clean + 1);
	}
}

int local_sync(const struct build_job *job, struct build_vertex *v, const char *mount,
	       const char *mount_key, const struct strs *paths, const struct strs *ignore,
	       struct source_tree **ret, struct err *e)
{
	const char *shared_key = job->client->shared_key;
	auto_free char *key = str_is_set(shared_key) ? xasprintf("%s\n%s\n%s", shared_key, mount,
								 str_or_empty(mount_key))
						     : NULL;
	auto_free char *description = xasprintf("local source for %s", mount);
	const struct cache_dir_options options = {CACHE_DIR_LOCAL, key, description,
						  .sharing = CACHE_PRIVATE};
	struct filesync_filter filter = {.exclude = *ignore};
	auto_source_tree *t = NULL;
	int rc = source_tree_open(job, &options, &t, e);

	if (rc < 0)
		return rc;
	/* The index makes even an interrupted copy worth keeping, unless it has filled the disk. */
	cache_dir_ready(t->dir);
	t->index = filesync_index_open(t->dir->fd);
	follow_fill(paths, &filter.follow);
	rc = transfer_run(job, v, mount, &filter,
			  (struct filesync_target){.dir = t->tree.root, .index = t->index}, e);
	strs_done(&filter.follow);
	t->discard = rc == -ENOSPC || rc == -EDQUOT;
	t->dir->size = rc < 0 ? -1 : (int64_t)filesync_index_size(t->index);
	if (rc < 0)
		return err_wrap(e, "cannot transfer the build context");
	source_tree_version(t, filesync_index_version(t->index), FILESYNC_DIGEST_LEN);
	*ret = TAKE_PTR(t);
	return 0;
}
