/*
 * The cache's layers and records, and the states that handles hold. See cache.h.
 */
#include <assert.h>
#include <string.h>
#include <utlist.h>

#include "base/clock.h"
#include "base/limits/build/cache.h"
#include "builder/cache/cache_impl.h"
#include "runtime/image/store/ingest.h"

/* ---- Layers ---- */

static struct cache_layer *layer_find(struct build_cache *cache, const char *chain)
{
	struct cache_layer *layer;

	HASH_FIND_STR(cache->layers, chain, layer);
	return layer;
}

int cache_layer_get(struct build_cache *cache, const char *chain, struct cache_layer **ret,
		    struct err *e)
{
	struct cache_layer *layer = layer_find(cache, chain), *parent = NULL;
	struct cached_layer stored = {0};
	int rc = 1;

	if (layer) {
		*ret = layer;
		return 1;
	}
	if (*chain && (rc = cached_layer_pin(cache->store, chain, &stored, e)) <= 0)
		return rc;
	if (*stored.parent && (rc = cache_layer_get(cache, stored.parent, &parent, e)) <= 0) {
		cached_layer_unpin(cache->store, stored.number);
		return rc;
	}
	layer = xcalloc(1, sizeof *layer);
	layer->stored = stored;
	layer->parent = parent;
	layer->depth = parent ? parent->depth + 1 : *chain != '\0';
	if (parent) {
		parent->n_children++;
		memcpy(layer->exported, parent->exported, sizeof layer->exported);
	}
	if (*chain)
		ingest_chain(layer->exported, stored.diff_id);
	HASH_ADD_STR(cache->layers, stored.chain, layer);
	if (layer_is_draft(layer) && (rc = draft_load(cache, layer, e)) <= 0) {
		cache_layer_release(cache, layer);
		return rc;
	}
	*ret = layer;
	return 1;
}

bool cache_layer_is_needed(const struct cache_layer *layer)
{
	return layer->n_children > 0 || layer->n_drafts > 0 || layer->n_users > 0;
}

void cache_layer_remove(struct build_cache *cache, struct cache_layer *layer)
{
	assert(!cache_layer_is_needed(layer));
	while (layer->records) {
		index_delete_record(cache, layer->records->key);
		cache_record_free(cache, layer->records);
	}
	if (layer->parent)
		layer->parent->n_children--;
	if (layer->moved_to)
		layer->moved_to->n_drafts--;
	if (layer->depth > 0)
		*LIST_ADD(&cache->released.list) = layer->stored.number;
	/* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): the table contains the layer */
	HASH_DEL(cache->layers, layer);
	free(layer);
}

void cache_layer_release(struct build_cache *cache, struct cache_layer *layer)
{
	while (layer && !layer->records && !cache_layer_is_needed(layer)) {
		struct cache_layer *parent = layer->parent, *moved_to = layer->moved_to;

		cache_layer_remove(cache, layer);
		if (moved_to) {
			/* The exported layer may have the same parent. */
			if (parent)
				parent->n_users++;
			cache_layer_release(cache, moved_to);
			if (parent)
				parent->n_users--;
		}
		layer = parent;
	}
}

/* ---- States ---- */

static struct build_state cache_handle_hold(struct cache_handle *handle, struct cache_layer *layer,
					    int64_t created_ns)
{
	struct build_state state = {.layer = layer->stored.number, .created_ns = created_ns};

	layer->n_users++;
	*LIST_ADD(&handle->layers) = layer;
	memcpy(state.chain, layer->stored.chain, sizeof state.chain);
	memcpy(state.exported, layer->exported, sizeof state.exported);
	return state;
}

int cache_handle_chain(struct cache_handle *handle, const char *chain, struct build_state *ret,
		       struct err *e)
{
	auto_cache_lock *held = cache_lock(handle->cache);
	struct cache_layer *layer;
	int rc = cache_layer_get(held, chain, &layer, e);

	if (rc > 0)
		*ret = cache_handle_hold(handle, layer, 0);
	return rc;
}

int cache_handle_image(struct cache_handle *handle, const char *id, struct build_state *ret,
		       struct err *e)
{
	char chain[DIGEST_TEXT_LEN + 1];
	int rc = cached_image_chain(handle->cache->store, id, chain, e);

	if (rc == 0)
		rc = cache_handle_chain(handle, chain, ret, e);
	if (rc == 0)
		return err_set(e, -ENOENT,
			       "image %s was removed, or its layers are missing: load or pull it "
			       "again",
			       id);
	return MIN_OF(rc, 0);
}

struct cache_layer *cache_handle_layer(struct cache_handle *handle, const struct build_state *state)
{
	auto_cache_lock *held = cache_lock(handle->cache);
	struct cache_layer *layer = *state->chain ? layer_find(held, state->chain) : NULL;

	assert(layer || !*state->chain);
	return layer;
}

static void diff_ids_add(const struct cache_layer *layer, struct strs *ret)
{
	if (!layer)
		return;
	diff_ids_add(layer->parent, ret);
	strs_add(ret, layer->stored.diff_id);
}

int cache_handle_diff_ids(struct cache_handle *handle, const struct build_state *state,
			  struct strs *ret, struct err *e)
{
	diff_ids_add(cache_handle_layer(handle, state), ret);
	return 0;
}

/* ---- Records ---- */

static struct cache_record *record_find(struct build_cache *cache, const char *key)
{
	struct cache_record *record;

	HASH_FIND_STR(cache->records, key, record);
	return record;
}

struct cache_record *cache_record_add(struct build_cache *cache, const char *key,
				      struct cache_layer *layer)
{
	size_t n = strlen(key);
	struct cache_record *record = xcalloc(1, sizeof *record + n + 1);

	memcpy(record->key, key, n + 1);
	record->layer = layer;
	DL_APPEND(layer->records, record);
	HASH_ADD_KEYPTR(hh, cache->records, record->key, n, record);
	return record;
}

void cache_record_free(struct build_cache *cache, struct cache_record *record)
{
	DL_DELETE(record->layer->records, record);
	HASH_DEL(cache->records, record);
	free(record->stamp.description);
	free(record);
}

void cache_record_release(struct build_cache *cache, struct cache_record *record)
{
	struct cache_layer *layer = record->layer;

	cache_record_free(cache, record);
	cache_layer_release(cache, layer);
}

int cache_handle_lookup_text(struct cache_handle *handle, const char *key, struct build_state *ret,
			     char **ret_text, struct err *e)
{
	auto_cache_lock *held = cache_lock(handle->cache);
	struct cache_record *record = record_find(held, key);
	int rc = record && ret_text ? index_get_text(held, key, ret_text, e) : 0;

	if (!record || rc < 0)
		return rc;
	cache_stamp_use(&record->stamp);
	*ret = cache_handle_hold(handle, record->layer, record->stamp.created_ns);
	return 1;
}

int cache_handle_lookup(struct cache_handle *handle, const char *key, struct build_state *ret,
			struct err *e)
{
	return cache_handle_lookup_text(handle, key, ret, NULL, e);
}

int cache_handle_record_text(struct cache_handle *handle, const char *key,
			     const struct build_state *state, const char *description,
			     const char *text, struct err *e)
{
	auto_cache_lock *held = cache_lock(handle->cache);
	struct cache_record *record = record_find(held, key);
	struct cache_layer *layer;
	int rc;

	STRS_EACH (tag, &handle->revoked)
		if (text && strstr(text, tag))
			return 0;
	if (record)
		cache_record_release(held, record);
	rc = cache_layer_get(held, state->chain, &layer, e);
	if (rc < 0)
		return rc;
	assert(rc > 0); /* the state is held or empty */
	record = cache_record_add(held, key, layer);
	cache_stamp_init(&record->stamp, description, state->created_ns);
	record->stamp.last_used_ns = clock_wall_ns();
	record->stamp.usage_count = 1;
	rc = index_put_record(held, record, text, e);
	if (rc < 0)
		cache_record_release(held, record);
	cache_schedule(held, LIMIT_BUILD_CACHE_SYNC_MS);
	return rc;
}

int cache_handle_record(struct cache_handle *handle, const char *key,
			const struct build_state *state, const char *description, struct err *e)
{
	return cache_handle_record_text(handle, key, state, description, NULL, e);
}

/* Removes a record with its row. Accepts NULL. */
static void record_remove(struct build_cache *cache, struct cache_record *record)
{
	if (!record)
		return;
	index_delete_record(cache, record->key);
	cache_record_release(cache, record);
}

int cache_handle_revoke(struct cache_handle *handle, const char *tag, struct err *e)
{
	auto_cache_lock *held = cache_lock(handle->cache);
	CLEANUP(strs_done) struct strs keys = {0};
	int rc = index_find_text(held, tag, &keys, e);

	STRS_EACH (key, &keys)
		record_remove(held, record_find(held, key));
	for (struct cache_handle *other = held->handles; other; other = other->next)
		if (other != handle)
			strs_add(&other->revoked, tag);
	return rc;
}

void cache_remove_pulled(struct build_cache *cache, const char *name)
{
	auto_free char *prefix = xasprintf(CACHE_PULLED_PREFIX "%s", name);
	struct cache_record *record, *next;

	HASH_ITER (hh, cache->records, record, next) {
		const char *description = record->stamp.description;
		size_t n = strlen(prefix) + (*name != '\0'); /* a name must match whole */

		/* A name with a digest always refers to the same image. */
		if (strncmp(description, prefix, n) == 0 && !strchr(description, '@'))
			record_remove(cache, record);
	}
}
