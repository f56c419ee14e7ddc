/*
 * The cache's background thread.
 *
 * It deletes directories as soon as they are discarded. After each build, from time to time
 * during a long one, and when an image is removed, it also does the "maintenance": it measures
 * directories, evicts entries and syncs new layers.
 */
#include <time.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/limits/build/cache.h"
#include "base/log.h"
#include "builder/cache/cache_impl.h"

static void warn_if_failed(int rc, const struct err *e)
{
	if (rc < 0)
		log_warn("build cache: %s", err_text(e));
}

void cache_schedule(struct build_cache *cache, int64_t ms)
{
	int64_t due_ns = clock_mono_ns() + ms * NS_PER_MS;

	if (cache->due_ns && cache->due_ns <= due_ns)
		return;
	cache->due_ns = due_ns;
	pthread_cond_signal(&cache->work);
}

void cache_discard(struct build_cache *cache, const char *path)
{
	struct err e = ERR_INIT;

	warn_if_failed(cached_trash_move(cache->store, path, &cache->trash, &e), &e);
	pthread_cond_signal(&cache->work);
}

void cache_discard_scratch(struct build_cache *cache, const char *path)
{
	struct err e = ERR_INIT;

	/* The space must be free by the time that the client learns of the failure. */
	if (file_check_space(cache->fd, 0) == -ENOSPC) {
		warn_if_failed(dir_remove(cache->fd, path, &e), &e);
		return;
	}
	cache_discard(cache_lock(cache), path);
	cache_unlock_at(&cache);
}

static void trash_empty(struct build_cache *cache)
{
	struct strs trash = cache_lock(cache)->trash;
	struct err e = ERR_INIT;

	cache->trash = (struct strs){0};
	cache_unlock_at(&cache);
	warn_if_failed(cached_trash_remove(cache->store, &trash, &e), &e);
	strs_done(&trash);
}

/* Takes the released layers, in ascending order. One that is cached again must be kept again. */
static struct cached_numbers released_take(struct build_cache *cache)
{
	auto_cache_lock *held = cache_lock(cache);
	struct cached_numbers released = held->released;

	held->released = (struct cached_numbers){0};
	cached_numbers_sort(&released);
	for (struct cache_layer *l = held->layers; released.list.n > 0 && l; l = l->hh.next)
		l->kept &= !cached_numbers_has(&released, l->stored.number);
	return released;
}

static void layers_drop(struct build_cache *cache, const struct cached_numbers *layers)
{
	struct err e = ERR_INIT;
	struct strs trash = {0};

	LIST_EACH (number, &layers->list)
		cached_layer_unpin(cache->store, *number);
	warn_if_failed(cached_layers_drop(cache->store, layers, &trash, &e), &e);
	warn_if_failed(cached_trash_remove(cache->store, &trash, &e), &e);
	strs_done(&trash);
}

void cache_collect(struct build_cache *cache)
{
	struct cached_numbers released = released_take(cache);

	trash_empty(cache); /* first, because the store may need the space to commit */
	/* Containers wait for the store during a batch. Children have the higher numbers. */
	while (released.list.n > 0) {
		size_t n = MIN_OF(released.list.n, (size_t)LIMIT_BUILD_CACHE_DROP);

		released.list.n -= n;
		layers_drop(cache, &(struct cached_numbers){
					   {.v = released.list.v + released.list.n, .n = n}});
	}
	free(released.list.v);
}

/* Lists the layers that records need and that the store does not keep yet, in ascending order. */
static void layers_unpersisted(struct build_cache *cache, struct cached_numbers *ret)
{
	for (struct cache_layer *l = cache->layers; l; l = l->hh.next)
		if (!l->kept && l->depth > 0 &&
		    (l->records || l->n_children > 0 || l->n_drafts > 0))
			*LIST_ADD(&ret->list) = l->stored.number;
	cached_numbers_sort(ret);
}

/* The layers stay pinned meanwhile, because only cache_collect() unpins. */
static int layers_keep(struct build_cache *cache, const struct cached_numbers *layers,
		       struct err *e)
{
	int rc = syncfs(cache->fd) < 0 ? err_sys(e, "cannot sync the layers to disk")
				       : cached_layers_keep(cache->store, layers, e);
	auto_cache_lock *held = cache_lock(cache);

	for (struct cache_layer *l = held->layers; rc == 0 && l; l = l->hh.next)
		l->kept |= cached_numbers_has(layers, l->stored.number);
	return rc;
}

void cache_persist(struct build_cache *cache)
{
	struct cached_numbers unpersisted = {0};
	struct err e = ERR_INIT;

	warn_if_failed(index_flush(cache_lock(cache), &e), &e);
	layers_unpersisted(cache, &unpersisted);
	cache_unlock_at(&cache);
	if (unpersisted.list.n > 0)
		warn_if_failed(layers_keep(cache, &unpersisted, &e), &e);
	free(unpersisted.list.v);
}

static void maintain(struct build_cache *cache)
{
	struct err e = ERR_INIT;

	dirs_measure(cache);
	warn_if_failed(cache_evict(cache, &e), &e);
	cache_collect(cache);
	cache_persist(cache);
}

enum task { TASK_STOP, TASK_MAINTAIN, TASK_EMPTY_TRASH };

static enum task task_wait(struct build_cache *cache)
{
	auto_cache_lock *held = cache_lock(cache);

	while (!held->stopping) {
		struct timespec due = {held->due_ns / NS_PER_SEC, held->due_ns % NS_PER_SEC};

		if (held->due_ns && held->due_ns <= clock_mono_ns()) {
			held->due_ns = 0;
			return TASK_MAINTAIN;
		}
		if (held->trash.n > 0)
			return TASK_EMPTY_TRASH;
		if (held->due_ns)
			(void)pthread_cond_clockwait(&held->work, &held->lock, CLOCK_MONOTONIC,
						     &due);
		else
			(void)pthread_cond_wait(&held->work, &held->lock);
	}
	return TASK_STOP;
}

/* Whatever is in the trash when it stops is deleted by the next image_store_sweep(). */
void *cache_worker(void *arg)
{
	struct build_cache *cache = arg;

	for (enum task task; (task = task_wait(cache)) != TASK_STOP;) {
		pthread_mutex_lock(&cache->maintenance);
		if (task == TASK_MAINTAIN)
			maintain(cache);
		else
			trash_empty(cache);
		pthread_mutex_unlock(&cache->maintenance);
	}
	return NULL;
}
