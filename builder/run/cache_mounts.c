/*
 * The directories of RUN --mount=type=cache.
 *
 * A step opens its caches in the order of their keys, so that two steps with the same locked caches
 * cannot deadlock.
 */
#include <string.h>
#include <sys/stat.h>

#include "builder/files/files.h"
#include "builder/run/run_impl.h"

struct run_cache {
	char *key;
	size_t index; /* of the mount */
	enum cache_sharing sharing;
};

static const char *run_cache_source(const struct plan_mount *p)
{
	return str_is_set(p->source) ? p->source : "/";
}

/* As in BuildKit, another owner, mode or first content makes it another cache. */
static int run_cache_key(const struct run_mounts *m, size_t i, char **ret, struct err *e)
{
	const struct plan_mount *p = &m->step->run->mounts.v[i];
	const struct build_tree *tree = m->step->trees[i];
	char content[DIGEST_TEXT_LEN + 1] = "";
	int rc = tree ? files_digest_path(m->job, run_cache_source(p), tree, content, e) : 0;

	if (rc == 0)
		*ret = xasprintf("%u:%u:%o:%s%s:%s", p->uid, p->gid, p->mode, content,
				 tree ? run_cache_source(p) : "", p->id);
	return rc;
}

/* Of two mounts with one key, the one that is shared least comes first and opens it for both. */
static int run_cache_order(const void *pa, const void *pb)
{
	const struct run_cache *a = pa, *b = pb;
	int order = strcmp(a->key, b->key);

	return order ? order : (int)b->sharing - (int)a->sharing;
}

static int run_cache_fill(const struct run_mounts *m, size_t i, struct cache_dir *dir,
			  struct err *e)
{
	const struct plan_mount *p = &m->step->run->mounts.v[i];
	const struct build_tree *tree = m->step->trees[i];
	int rc = tree ? files_copy_dir(tree, run_cache_source(p), dir->fd, m->job->cancel, e) : 0;

	if (rc < 0)
		return rc;
	/* PLAN_FROM_SOURCE is the value for which chown() keeps an ID. */
	if (chown(dir->path, p->uid, p->gid) < 0 ||
	    (p->mode != PLAN_FROM_SOURCE && chmod(dir->path, p->mode) < 0))
		return err_sys(e, "cannot set the owner and mode of the cache %.200s", p->id);
	cache_dir_ready(dir);
	return 0;
}

static int run_cache_open(struct run_mounts *m, const struct run_cache *c, struct err *e)
{
	const struct plan_mount *p = &m->step->run->mounts.v[c->index];
	auto_free char *command = run_command_text(m->step->run);
	auto_free char *description =
		xasprintf("cached mount %s from exec %s with id \"%s\"", p->target, command, p->id);
	const struct cache_dir_options options = {.type = CACHE_DIR_MOUNT,
						  .key = c->key,
						  .description = description,
						  .sharing = c->sharing,
						  .reset = m->step->no_cache};
	struct cache_dir **dir = &m->caches[c->index];
	int rc = cache_dir_open(m->job->handle, &options, m->job->cancel, dir, e);

	return rc == 0 && (*dir)->fresh ? run_cache_fill(m, c->index, *dir, e) : rc;
}

int run_caches_open(struct run_mounts *m, struct err *e)
{
	const struct plan_run *run = m->step->run;
	auto_free struct run_cache *all = xcalloc(run->mounts.n + 1, sizeof *all);
	size_t n = 0;
	int rc = 0;

	m->caches = xcalloc(run->mounts.n + 1, sizeof(struct cache_dir *));
	for (size_t i = 0; rc == 0 && i < run->mounts.n; i++) {
		if (run->mounts.v[i].type != PLAN_MOUNT_CACHE)
			continue;
		all[n] = (struct run_cache){.index = i, .sharing = run->mounts.v[i].sharing};
		rc = run_cache_key(m, i, &all[n++].key, e);
	}
	if (rc == 0)
		qsort(all, n, sizeof *all, run_cache_order);
	for (size_t i = 0; rc == 0 && i < n; i++) {
		if (i && strcmp(all[i].key, all[i - 1].key) == 0)
			m->caches[all[i].index] = m->caches[all[i - 1].index];
		else
			rc = run_cache_open(m, &all[i], e);
	}
	for (size_t i = 0; i < n; i++)
		free(all[i].key);
	return rc;
}

void run_caches_close(struct run_mounts *m)
{
	size_t n = m->caches ? m->step->run->mounts.n : 0;

	for (size_t i = 0; i < n; i++) {
		for (size_t later = i + 1; m->caches[i] && later < n; later++)
			if (m->caches[later] == m->caches[i])
				m->caches[later] = NULL;
		cache_dir_close(m->caches[i], false);
	}
	free(TAKE_PTR(m->caches));
}
