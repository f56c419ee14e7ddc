/*
 * Listing, pruning and evicting the entries of the cache. See cache.h.
 *
 * Users see one entry for each layer and each directory. A layer counts as used whenever a layer on
 * top of it is, so in the order of last use every layer comes before its parent. An exported
 * layer is shown as part of the drafts whose files it has, and comes after them.
 */
#include <string.h>
#include <sys/statvfs.h>

#include "base/clock.h"
#include "base/id.h"
#include "base/limits/build/cache.h"
#include "builder/cache/cache_impl.h"

static const struct field build_usage_fields[] = {
	FIELD_STR(struct build_usage, 0, id, "ID", 0),
	FIELD_STRS(struct build_usage, 0, parents, "Parents", FIELD_OMIT),
	FIELD_STR(struct build_usage, 0, type, "Type", 0),
	FIELD_STR(struct build_usage, 0, description, "Description", 0),
	FIELD_BOOL(struct build_usage, 0, in_use, "InUse", 0),
	FIELD_BOOL(struct build_usage, 0, shared, "Shared", 0),
	FIELD_BOOL(struct build_usage, 0, is_mutable, NULL, 0),
	FIELD_I64(struct build_usage, 0, size, "Size", 0),
	FIELD_TIME(struct build_usage, 0, created_ns, "CreatedAt", 0),
	FIELD_TIME(struct build_usage, 0, last_used_ns, "LastUsedAt", 0),
	FIELD_I64(struct build_usage, 0, usage_count, "UsageCount", 0),
};
TABLE_DEFINE(build_usage, build_usage_fields);

static const struct field build_usages_fields[] = {
	FIELD_LIST(struct build_usages, 0, list, "", 0, build_usage),
};
TABLE_DEFINE(build_usages, build_usages_fields, .transparent = true);

struct cache_item {
	struct build_usage usage;
	struct cache_layer *layer; /* or else `dir` */
	struct dir_entry *dir;
	bool hidden; /* an exported layer that its drafts stand for */
	bool selected;
};

/* All entries, least recently used first. It is valid while the lock is held. */
struct listing {
	LIST_OF(struct cache_item) items;
	int64_t bytes; /* of the entries that are not shared */
};

static void listing_done(struct listing *l)
{
	LIST_EACH (item, &l->items)
		table_done(&build_usage_table, &item->usage);
	free(l->items.v);
}
#define auto_listing CLEANUP(listing_done) struct listing

/* ---- Listing ---- */

/* Derives an ID of the form that BuildKit uses from the chain ID. */
static void layer_id(const struct cache_layer *layer, char ret[ID_CLUSTER_LEN + 1])
{
	uint8_t bytes[32] = {0};

	if (layer->depth > 0)
		(void)hex_decode(layer->stored.chain + strlen("sha256:"), bytes, sizeof bytes);
	id_base36(bytes, sizeof bytes / 2, ret, ID_CLUSTER_LEN);
}

static void layer_describe(const struct cache_layer *layer, struct build_usage *ret)
{
	const struct cache_layer *files = layer->moved_to ? layer->moved_to : layer;
	const struct cache_record *first = layer->records;
	char id[ID_CLUSTER_LEN + 1];

	layer_id(layer, id);
	ret->id = xstrdup(id);
	if (layer->parent) {
		layer_id(layer->parent, id);
		strs_add(&ret->parents, id);
	}
	ret->type = xstrdup("regular");
	ret->description = first ? xstrdup(first->stamp.description)
				 : xasprintf("layer %s", layer->stored.diff_id);
	ret->in_use = layer->n_users > 0;
	ret->size = files->stored.size + files->stored.blob_size;
	ret->created_ns = first ? first->stamp.created_ns : 0;
	for (const struct cache_record *r = first; r; r = r->next) {
		ret->last_used_ns = MAX_OF(ret->last_used_ns, r->stamp.last_used_ns);
		ret->usage_count = MAX_OF(ret->usage_count, r->stamp.usage_count);
	}
}

static void dir_describe(const struct dir_entry *dir, struct build_usage *ret)
{
	static const char *const types[] = {[CACHE_DIR_MOUNT] = "exec.cachemount",
					    [CACHE_DIR_LOCAL] = "source.local",
					    [CACHE_DIR_GIT] = "source.git.checkout",
					    [CACHE_DIR_HTTP] = "regular",
					    [CACHE_DIR_TIMES] = "regular"};

	*ret = (struct build_usage){
		.id = xstrdup(dir->id),
		.type = xstrdup((size_t)dir->type < ARRAY_LEN(types) ? types[dir->type]
								     : "regular"),
		.description = xstrdup(dir->stamp.description),
		.in_use = dir->n_open > 0 || dir->n_handles > 0,
		.is_mutable = true,
		.size = dir->size,
		.created_ns = dir->stamp.created_ns,
		.last_used_ns = dir->stamp.last_used_ns,
		.usage_count = dir->stamp.usage_count,
	};
}

static void usage_inherit(const struct build_usage *from, const struct cache_layer *to)
{
	struct build_usage *usage = to ? &to->item->usage : NULL;

	if (!usage)
		return;
	usage->in_use |= from->in_use;
	usage->last_used_ns = MAX_OF(usage->last_used_ns, from->last_used_ns);
	if (usage->created_ns == 0)
		usage->created_ns = from->created_ns;
}

/*
 * Passes the use of the drafts, or of the other entries, on to the layers that they need. A parent
 * is listed before its children.
 */
static void listing_inherit(struct listing *l, bool drafts)
{
	for (size_t i = l->items.n; i-- > 0;) {
		const struct cache_layer *layer = l->items.v[i].layer;
		struct build_usage *own = &l->items.v[i].usage;

		if (drafts != (layer && layer_is_draft(layer)))
			continue;
		if (own->last_used_ns == 0) /* a running build has not recorded it yet */
			own->last_used_ns = clock_wall_ns();
		if (own->created_ns == 0)
			own->created_ns = own->last_used_ns;
		if (layer) {
			usage_inherit(own, layer->parent);
			usage_inherit(own, layer->moved_to);
		}
	}
}

/* Returns a number that is higher for a layer than for those that it needs. */
static int item_rank(const struct cache_item *item)
{
	return item->layer ? 2 * (int)item->layer->depth + layer_is_draft(item->layer) : 0;
}

static int item_compare(const void *a, const void *b)
{
	const struct cache_item *x = a, *y = b;

	if (x->usage.last_used_ns != y->usage.last_used_ns)
		return x->usage.last_used_ns < y->usage.last_used_ns ? -1 : 1;
	return item_rank(y) - item_rank(x);
}

static size_t dirs_count(const struct build_cache *cache)
{
	size_t n = 0;

	for (const struct dir_entry *dir = cache->dirs; dir; dir = dir->next)
		n++;
	return n;
}

static int listing_init(struct build_cache *cache, struct listing *ret, struct err *e)
{
	struct cached_numbers shared = {0};
	int rc = cached_layers_shared(cache->store, &shared, e);

	ret->items.v =
		xcalloc(HASH_COUNT(cache->layers) + dirs_count(cache) + 1, sizeof *ret->items.v);
	for (struct cache_layer *layer = cache->layers; layer; layer = layer->hh.next) {
		if (layer->depth == 0 && !layer->records)
			continue;
		layer->item = &ret->items.v[ret->items.n++];
		layer->item->layer = layer;
		layer_describe(layer, &layer->item->usage);
		layer->item->usage.shared = cached_numbers_has(
			&shared, (layer->moved_to ? layer->moved_to : layer)->stored.number);
		layer->item->hidden = layer->n_drafts > 0 && !layer->records;
		if (layer->item->hidden)
			layer->item->usage.size = 0;
	}
	for (struct dir_entry *dir = cache->dirs; dir; dir = dir->next) {
		ret->items.v[ret->items.n].dir = dir;
		dir_describe(dir, &ret->items.v[ret->items.n++].usage);
	}
	listing_inherit(ret, true);
	listing_inherit(ret, false);
	qsort(ret->items.v, ret->items.n, sizeof *ret->items.v, item_compare);
	LIST_EACH (item, &ret->items)
		ret->bytes += item->usage.shared ? 0 : item->usage.size;
	free(shared.list.v);
	return rc;
}

/* Moves the item's description to `ret`, unless that is NULL. */
static void item_report(struct cache_item *item, struct build_usages *ret)
{
	if (!ret || item->hidden)
		return;
	*LIST_ADD(&ret->list) = item->usage;
	item->usage = (struct build_usage){0};
}

/* Marks the entries that a request selects. This fails before a prune has removed anything. */
static int listing_select(struct listing *all, const struct build_prune *which, struct err *e)
{
	int64_t now = clock_wall_ns();

	LIST_EACH (item, &all->items) {
		bool old = !which->unused_ns || now - item->usage.last_used_ns >= which->unused_ns;
		int rc = old ? cache_filters_match(&which->filters, &item->usage, e) : 0;

		if (rc < 0)
			return rc;
		item->selected = rc > 0;
	}
	return 0;
}

/* Validates the filters, and loads the cache. Returns 1, or 0 if there has never been a build. */
static int request_begin(struct build_cache *cache, const struct build_prune *which, struct err *e)
{
	int rc = cache_filters_match(&which->filters, &(struct build_usage){0}, e);

	if (rc < 0)
		return rc;
	if (access(cache->path, F_OK) < 0 && errno == ENOENT)
		return 0;
	rc = cache_load(cache_lock(cache), e);
	cache_unlock_at(&cache);
	if (rc < 0)
		return rc;
	dirs_measure(cache);
	return 1;
}

int build_cache_usage(struct build_cache *cache, const struct build_prune *which,
		      struct build_usages *ret, struct err *e)
{
	int rc = request_begin(cache, which, e);
	auto_listing all = {0};

	*ret = (struct build_usages){0};
	if (rc <= 0)
		return rc;
	rc = listing_init(cache_lock(cache), &all, e);
	cache_unlock_at(&cache);
	if (rc == 0)
		rc = listing_select(&all, which, e);
	for (size_t i = 0; rc == 0 && i < all.items.n; i++)
		if (all.items.v[i].selected)
			item_report(&all.items.v[i], ret);
	return rc;
}

/* ---- Removing ---- */

/* Returns the size to which a prune shrinks the cache, or -1 if it removes all that matches. */
static int64_t prune_target(struct build_cache *cache, const struct build_prune *which,
			    int64_t bytes)
{
	int64_t target = which->max_used_bytes ? which->max_used_bytes : INT64_MAX;
	struct statvfs disk;

	if (!which->max_used_bytes && !which->min_free_bytes)
		return which->keep_bytes ? which->keep_bytes : -1;
	if (which->min_free_bytes && fstatvfs(cache->fd, &disk) == 0) {
		int64_t missing = which->min_free_bytes - (int64_t)(disk.f_bavail * disk.f_frsize);

		if (missing > 0)
			target = MIN_OF(target, bytes - missing);
	}
	return MAX_OF(target, which->keep_bytes);
}

/* Removes entries in one transaction, and lists them in `ret` unless that is NULL. */
static int prune_run(struct build_cache *cache, const struct build_prune *which,
		     struct build_usages *ret, struct err *e)
{
	auto_listing all = {0};
	auto_tx tx = {0};
	int rc = listing_init(cache, &all, e);
	int64_t target = prune_target(cache, which, all.bytes);

	if (rc == 0)
		rc = listing_select(&all, which, e);
	if (rc < 0)
		return rc;
	(void)db_begin(cache->db, &tx, NULL); /* see index_delete_record() */
	LIST_EACH (item, &all.items) {
		bool eligible = which->all || !item->usage.shared;
		/* A layer without records was only kept for the layers on top of it. */
		bool useless = item->layer && !item->layer->records;

		if (item->usage.in_use || (item->layer && cache_layer_is_needed(item->layer)))
			continue;
		if (!useless && !(eligible && all.bytes > target && item->selected))
			continue;
		if (item->layer)
			cache_layer_remove(cache, item->layer);
		else
			dir_entry_remove(cache, item->dir);
		all.bytes -= item->usage.shared ? 0 : item->usage.size;
		if (eligible)
			item_report(item, ret);
	}
	if (tx.db)
		(void)db_commit(&tx, NULL);
	return 0;
}

int build_cache_prune(struct build_cache *cache, const struct build_prune *which,
		      struct build_usages *ret, struct err *e)
{
	int rc = request_begin(cache, which, e);

	*ret = (struct build_usages){0};
	if (rc <= 0)
		return rc;
	pthread_mutex_lock(&cache->maintenance);
	rc = prune_run(cache_lock(cache), which, ret, e);
	cache_unlock_at(&cache);
	cache_collect(cache);
	pthread_mutex_unlock(&cache->maintenance);
	return rc;
}

/* ---- Eviction ---- */

static int record_compare(const struct cache_record *a, const struct cache_record *b)
{
	return (a->stamp.last_used_ns > b->stamp.last_used_ns) -
	       (a->stamp.last_used_ns < b->stamp.last_used_ns);
}

/* A handle holds a record's layer and not the record, so any record may go. */
static void evict_records(struct build_cache *cache)
{
	if (HASH_COUNT(cache->records) <= LIMIT_BUILD_CACHE_RECORDS)
		return;
	HASH_SORT(cache->records, record_compare);
	while (HASH_COUNT(cache->records) > LIMIT_BUILD_CACHE_RECORDS) {
		index_delete_record(cache, cache->records->key);
		cache_record_release(cache, cache->records);
	}
}

static void evict_dirs(struct build_cache *cache)
{
	for (size_t n = dirs_count(cache); n > LIMIT_BUILD_CACHE_DIRS; n--) {
		struct dir_entry *oldest = NULL;

		for (struct dir_entry *dir = cache->dirs; dir; dir = dir->next)
			if (dir->n_open == 0 && dir->n_handles == 0 &&
			    (!oldest || dir->stamp.last_used_ns < oldest->stamp.last_used_ns))
				oldest = dir;
		if (!oldest)
			return;
		dir_entry_remove(cache, oldest);
	}
}

/* Returns an upper limit for the size of the cache, without asking the store what is shared. */
static int64_t bytes_at_most(const struct build_cache *cache)
{
	int64_t bytes = 0;

	for (const struct cache_layer *layer = cache->layers; layer; layer = layer->hh.next)
		bytes += layer->stored.size + layer->stored.blob_size;
	for (const struct dir_entry *dir = cache->dirs; dir; dir = dir->next)
		bytes += dir->size;
	return bytes;
}

int cache_evict(struct build_cache *cache, struct err *e)
{
	auto_cache_lock *held = cache_lock(cache);
	struct build_prune which = {.max_used_bytes = held->max_bytes};
	struct statvfs disk;

	evict_records(held);
	evict_dirs(held);
	if (which.max_used_bytes == 0 && fstatvfs(held->fd, &disk) == 0)
		which.max_used_bytes =
			(int64_t)(disk.f_blocks * disk.f_frsize / 100 * LIMIT_BUILD_CACHE_PERCENT);
	if (which.max_used_bytes <= 0 || bytes_at_most(held) <= which.max_used_bytes)
		return 0;
	return prune_run(held, &which, NULL, e);
}
