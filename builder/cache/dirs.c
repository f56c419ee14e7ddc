/*
 * Directories that are kept between builds, and their sharing modes. See cache.h.
 */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/id.h"
#include "base/log.h"
#include "builder/cache/cache_impl.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/layer/usage.h"

/* Change this if the cache mounts that an earlier release has filled must not be used. */
#define MOUNT_VERSION "2:"

struct dir_handle {
	struct cache_dir dir;
	struct build_cache *cache;
	struct dir_entry *entry; /* NULL for a temporary directory */
};

/* ---- Entries ---- */

static char *dir_path(const struct build_cache *cache, const char *id)
{
	return xasprintf("%s/" CACHE_DIRS "/%s", cache->path, id);
}

struct dir_entry *dir_entry_add(struct build_cache *cache, const char *id)
{
	struct dir_entry *dir = xcalloc(1, sizeof *dir);

	(void)snprintf(dir->id, sizeof dir->id, "%s", id);
	dir->listed = true;
	DL_APPEND(cache->dirs, dir);
	return dir;
}

void dir_entry_free(struct dir_entry *dir)
{
	free(dir->stamp.description);
	free(dir);
}

struct dir_entry *dir_entry_find(struct build_cache *cache, const char *id)
{
	struct dir_entry *dir = cache->dirs;

	while (dir && strcmp(dir->id, id) != 0)
		dir = dir->next;
	return dir;
}

static void dir_unlist(struct build_cache *cache, struct dir_entry *dir)
{
	if (!dir->listed)
		return;
	dir->listed = false;
	DL_DELETE(cache->dirs, dir);
	index_delete_dir(cache, dir->id);
	pthread_cond_broadcast(&cache->dir_changed);
}

void dir_entry_remove(struct build_cache *cache, struct dir_entry *dir)
{
	auto_free char *path = dir_path(cache, dir->id);

	dir_unlist(cache, dir);
	if (dir->n_open > 0)
		return;
	cache_discard(cache, path);
	dir_entry_free(dir);
}

/* ---- Opening ---- */

/* One call of cache_dir_open(). */
struct opening {
	struct cache_handle *handle;
	const struct cache_dir_options *options;
	char key[DIGEST_TEXT_LEN + 1];
	bool canceled;
};

static void opening_cancel(void *arg)
{
	struct opening *o = arg;
	auto_cache_lock *held = cache_lock(o->handle->cache);

	o->canceled = true;
	pthread_cond_broadcast(&held->dir_changed);
}

/* Drops the directories with this key, unless the build has done so before. */
static void opening_reset(struct opening *o)
{
	struct dir_entry *dir, *next;

	LIST_EACH (used, &o->handle->dirs)
		if (strcmp(used->key, o->key) == 0)
			return;
	DL_FOREACH_SAFE (o->handle->cache->dirs, dir, next)
		if (strcmp(dir->key, o->key) == 0)
			dir_entry_remove(o->handle->cache, dir);
}

/* Returns a directory that can be used now. If there is none, says whether to wait for one. */
static struct dir_entry *opening_choose(const struct opening *o, bool *ret_wait)
{
	enum cache_sharing sharing = o->options->sharing;

	*ret_wait = false;
	for (struct dir_entry *dir = o->handle->cache->dirs; dir; dir = dir->next) {
		bool sharable = sharing == CACHE_SHARED && !dir->exclusive;

		if (strcmp(dir->key, o->key) != 0)
			continue;
		if (dir->n_open == 0 || (sharable && dir->ready))
			return dir;
		*ret_wait |= sharable || sharing == CACHE_LOCKED;
	}
	return NULL;
}

static int opening_create(const struct opening *o, struct dir_entry **ret, struct err *e)
{
	char id[ID_CLUSTER_LEN + 1];
	auto_free char *path = NULL;
	struct dir_entry *dir;

	id_cluster(id);
	path = dir_path(o->handle->cache, id);
	if (mkdir(path, 0755) < 0)
		return err_sys(e, "cannot create directory %s", path);
	dir = dir_entry_add(o->handle->cache, id);
	memcpy(dir->key, o->key, sizeof dir->key);
	dir->type = o->options->type;
	/* An interrupted transfer would leave files that pass for complete. */
	dir->drop_if_crashed = o->options->drop_if_crashed || dir->type != CACHE_DIR_MOUNT;
	cache_stamp_init(&dir->stamp, o->options->description, clock_wall_ns());
	*ret = dir;
	return 0;
}

static int opening_run(struct opening *o, struct dir_handle *h, struct err *e)
{
	auto_cache_lock *held = cache_lock(o->handle->cache);
	struct dir_entry *dir;
	struct cache_handle_dir *used;
	bool wait;
	int rc = dirs_mark(held, e);

	if (rc < 0)
		return rc;
	if (o->options->reset)
		opening_reset(o);
	while (!(dir = opening_choose(o, &wait)) && wait) {
		if (o->canceled)
			return err_set(e, -ECANCELED, "the operation was cancelled");
		pthread_cond_wait(&held->dir_changed, &held->lock);
	}
	if (!dir && (rc = opening_create(o, &dir, e)) < 0)
		return rc;
	dir->n_open++;
	dir->n_handles++;
	dir->exclusive = o->options->sharing != CACHE_SHARED;
	cache_stamp_use(&dir->stamp);
	used = LIST_ADD(&o->handle->dirs);
	memcpy(used->id, dir->id, sizeof used->id);
	memcpy(used->key, dir->key, sizeof used->key);
	h->entry = dir;
	h->dir.fresh = !dir->ready;
	h->dir.path = dir_path(held, dir->id);
	return 0;
}

static int dir_open_keyed(struct cache_handle *handle, const struct cache_dir_options *options,
			  struct cancel *cancel, struct dir_handle *h, struct err *e)
{
	auto_free char *text =
		xasprintf("%s%d %s", options->type == CACHE_DIR_MOUNT ? MOUNT_VERSION : "",
			  options->type, options->key);
	struct opening o = {.handle = handle, .options = options};
	struct cancel_watch watch = {0};
	int rc;

	digest_of(text, strlen(text), o.key);
	cancel_watch(cancel, &watch, opening_cancel, &o);
	rc = opening_run(&o, h, e);
	cancel_unwatch(&watch);
	return rc;
}

int cache_dir_open(struct cache_handle *handle, const struct cache_dir_options *options,
		   struct cancel *cancel, struct cache_dir **ret, struct err *e)
{
	struct dir_handle *h = xcalloc(1, sizeof *h);
	int rc;

	h->cache = handle->cache;
	h->dir = (struct cache_dir){.fd = -1, .fresh = true, .size = -1};
	rc = options->key ? dir_open_keyed(handle, options, cancel, h, e)
			  : cached_scratch_new(h->cache->store, &h->dir.path, e);
	if (rc < 0) {
		free(h);
		return rc;
	}
	h->dir.fd = open(h->dir.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (h->dir.fd < 0 || (h->dir.fresh && fchmod(h->dir.fd, 0755) < 0)) {
		rc = err_sys(e, "cannot open directory %s", h->dir.path);
		cache_dir_close(&h->dir, rc == -ENOENT);
		return rc;
	}
	*ret = &h->dir;
	return 0;
}

void cache_dir_ready(struct cache_dir *dir)
{
	struct dir_handle *h = container_of(dir, struct dir_handle, dir);
	auto_cache_lock *held = cache_lock(h->cache);

	if (!h->entry || h->entry->ready)
		return;
	h->entry->ready = true;
	if (h->entry->listed) /* after a failure, index_flush() tries again */
		(void)index_put_dir(held, h->entry, NULL);
	pthread_cond_broadcast(&held->dir_changed);
}

/* ---- Closing ---- */

/* Ends one use. Returns whether the entry is gone, so that the caller must discard the files. */
static bool dir_release(struct dir_handle *h, bool discard)
{
	auto_cache_lock *held = cache_lock(h->cache);
	struct dir_entry *dir = h->entry;

	dir->n_open--;
	dir->n_closed++;
	dir->exclusive = false;
	dir->stamp.last_used_ns = clock_wall_ns();
	dir->stamp.dirty = true;
	if (h->dir.size >= 0) {
		dir->size = h->dir.size;
		dir->measured_at = dir->n_closed;
	}
	if (discard || !dir->ready)
		dir_unlist(held, dir);
	pthread_cond_broadcast(&held->dir_changed);
	if (dir->listed || dir->n_open > 0)
		return false;
	dir_entry_free(dir);
	return true;
}

void cache_dir_close(struct cache_dir *dir, bool discard)
{
	struct dir_handle *h;

	if (!dir)
		return;
	h = container_of(dir, struct dir_handle, dir);
	fd_close_at(&dir->fd);
	if (!h->entry || dir_release(h, discard))
		cache_discard_scratch(h->cache, dir->path);
	free(dir->path);
	free(h);
}

/* ---- Sizes ---- */

static void dir_measure(struct build_cache *cache, const char *id, uint64_t n_closed)
{
	auto_free char *path = dir_path(cache, id);
	struct err e = ERR_INIT;
	struct dir_entry *dir;
	int64_t size = 0;

	if (dir_usage(AT_FDCWD, path, &size, &e) < 0)
		log_warn("build cache: cannot measure %s: %s", path, err_text(&e));
	dir = dir_entry_find(cache_lock(cache), id);
	if (dir && dir->measured_at < n_closed) {
		dir->size = size;
		dir->measured_at = n_closed;
		dir->stamp.dirty = true;
	}
	cache_unlock_at(&cache);
}

void dirs_measure(struct build_cache *cache)
{
	LIST_OF(struct dir_entry) stale = {0}; /* shallow copies */

	for (struct dir_entry *dir = cache_lock(cache)->dirs; dir; dir = dir->next)
		if (dir->measured_at != dir->n_closed)
			*LIST_ADD(&stale) = *dir;
	cache_unlock_at(&cache);
	LIST_EACH (dir, &stale)
		dir_measure(cache, dir->id, dir->n_closed);
	free(stale.v);
}
