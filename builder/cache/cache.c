/*
 * Opening and closing the build cache, and its handles. See cache.h.
 *
 * The cache is read from disk when it is first needed, so a daemon that never builds has no files,
 * memory or thread for it.
 */
#include "builder/cache/cache.h"

#include <assert.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/limits/build/cache.h"
#include "builder/cache/cache_impl.h"

struct build_cache *cache_lock(struct build_cache *cache)
{
	pthread_mutex_lock(&cache->lock);
	return cache;
}

void cache_unlock_at(struct build_cache **cache)
{
	if (*cache)
		pthread_mutex_unlock(&(*cache)->lock);
}

void cache_stamp_init(struct cache_stamp *stamp, const char *description, int64_t created_ns)
{
	const char *text = str_or_empty(description);
	size_t n = strnlen(text, LIMIT_BUILD_CACHE_DESCRIPTION);

	while (n > 0 && (text[n] & 0xc0) == 0x80) /* do not split a UTF-8 sequence */
		n--;
	free(stamp->description);
	*stamp = (struct cache_stamp){.description = xstrndup(text, n), .created_ns = created_ns};
}

void cache_stamp_use(struct cache_stamp *stamp)
{
	stamp->last_used_ns = clock_wall_ns();
	stamp->usage_count++;
	stamp->dirty = true;
}

/* The layers of a removed image are no longer shared, so they now count towards the limit. */
static void on_removal(void *arg, const char *name)
{
	auto_cache_lock *held = cache_lock(arg);

	if (access(held->path, F_OK) < 0 || cache_load(held, NULL) < 0)
		return;
	if (name)
		cache_remove_pulled(held, name);
	cache_schedule(held, 0);
}

int build_cache_open(struct image_store *store, int64_t max_bytes, struct build_cache **ret,
		     struct err *e)
{
	struct build_cache *cache = xcalloc(1, sizeof *cache);

	cache->store = store;
	cache->path = xasprintf("%s/build-cache", cached_data_root(store));
	cache->max_bytes = max_bytes;
	cache->fd = -1;
	pthread_mutex_init(&cache->maintenance, NULL);
	pthread_mutex_init(&cache->exporting, NULL);
	pthread_mutex_init(&cache->lock, NULL);
	pthread_cond_init(&cache->dir_changed, NULL);
	pthread_cond_init(&cache->work, NULL);
	cached_watch_removals(store, on_removal, cache);
	*ret = cache;
	return 0;
}

/* Takes no lock, so that the event loop may call it. */
void build_cache_limit(struct build_cache *cache, int64_t max_bytes)
{
	cache->max_bytes = max_bytes;
}

/* Frees what cache_load() has created, and changes nothing on disk. */
static void cache_unload(struct build_cache *cache)
{
	struct cache_layer *layer, *next_layer;
	struct dir_entry *dir, *next_dir;

	HASH_ITER (hh, cache->layers, layer, next_layer) {
		while (layer->records)
			cache_record_free(cache, layer->records);
		cached_layer_unpin(cache->store, layer->stored.number);
		HASH_DEL(cache->layers, layer);
		free(layer);
	}
	DL_FOREACH_SAFE (cache->dirs, dir, next_dir)
		dir_entry_free(dir);
	cache->dirs = NULL;
	LIST_EACH (number, &cache->released.list)
		cached_layer_unpin(cache->store, *number);
	free(cache->released.list.v);
	cache->released = (struct cached_numbers){0};
	strs_done(&cache->trash);
	db_close(TAKE_PTR(cache->db));
	fd_close_at(&cache->fd);
	cache->fd = -1;
}

static int cache_create_dirs(struct build_cache *cache, struct err *e)
{
	int rc = dir_make(cache->path, 0700, e);

	if (rc < 0)
		return rc;
	cache->fd = open(cache->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (cache->fd < 0 || (mkdirat(cache->fd, CACHE_DIRS, 0700) < 0 && errno != EEXIST) ||
	    (mkdirat(cache->fd, CACHE_EMPTY, 0755) < 0 && errno != EEXIST))
		return err_sys(e, "cannot create the directories in %s", cache->path);
	return 0;
}

int cache_load(struct build_cache *cache, struct err *e)
{
	int rc;

	if (cache->loaded)
		return 0;
	rc = cache_create_dirs(cache, e);
	if (rc == 0)
		rc = index_open(cache, e);
	if (rc == 0)
		rc = dirs_recover(cache, e);
	if (rc == 0 && (rc = -pthread_create(&cache->worker, NULL, cache_worker, cache)) < 0)
		rc = err_code(e, rc, "cannot start a thread");
	if (rc < 0) {
		cache_unload(cache);
		return err_wrap(e, "cannot open the build cache");
	}
	cache->loaded = true;
	return 0;
}

void build_cache_close(struct build_cache *cache)
{
	if (!cache)
		return;
	cached_watch_removals(cache->store, NULL, NULL);
	if (cache->loaded) {
		cache_lock(cache)->stopping = true;
		pthread_cond_signal(&cache->work);
		cache_unlock_at(&cache);
		(void)pthread_join(cache->worker, NULL);
		cache_persist(cache);
		dirs_unmark(cache);
		cache_unload(cache);
	}
	pthread_cond_destroy(&cache->work);
	pthread_cond_destroy(&cache->dir_changed);
	pthread_mutex_destroy(&cache->lock);
	pthread_mutex_destroy(&cache->exporting);
	pthread_mutex_destroy(&cache->maintenance);
	free(cache->path);
	free(cache);
}

int cache_handle_open(struct build_cache *cache, struct cache_handle **ret, struct err *e)
{
	auto_cache_lock *held = cache_lock(cache);
	int rc = cache_load(held, e);

	if (rc < 0)
		return rc;
	*ret = xcalloc(1, sizeof **ret);
	(*ret)->cache = cache;
	DL_APPEND(cache->handles, *ret);
	return 0;
}

void cache_handle_close(struct cache_handle *handle)
{
	auto_cache_lock *held = NULL;

	if (!handle)
		return;
	cache_handle_steps_done(handle);
	held = cache_lock(handle->cache);
	DL_DELETE(held->handles, handle);
	LIST_EACH (layer, &handle->layers) {
		assert((*layer)->n_users > 0);
		(*layer)->n_users--;
		cache_layer_release(held, *layer);
	}
	LIST_EACH (used, &handle->dirs) {
		struct dir_entry *dir = dir_entry_find(held, used->id);

		if (dir)
			dir->n_handles--;
	}
	cache_schedule(held, 0);
	free(handle->layers.v);
	free(handle->dirs.v);
	strs_done(&handle->revoked);
	free(handle);
}
