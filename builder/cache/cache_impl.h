/*
 * The internals of the build cache. README.md describes the design.
 *
 * The caller must hold `cache->lock`, unless a comment says otherwise. Locks are taken in the order
 * `maintenance` or `exporting`, `lock`, and then that of the image store.
 */
#pragma once

#include "base/db/db.h"
#include "base/hash.h"
#include "base/limits/ids.h"
#include "builder/cache/cache.h"
#include "runtime/image/store/cached.h"

/* What users see of a record or a directory. */
struct cache_stamp {
	char *description;
	int64_t created_ns, last_used_ns;
	int64_t usage_count;
	bool dirty; /* the database has older values */
};

/* A layer that the cache has pinned. It exists while it has records, children, drafts or users. */
struct cache_layer {
	struct cached_layer stored; /* zeroed for the empty state */
	struct cache_layer *parent; /* NULL for a bottom layer and for the empty state */
	unsigned depth;             /* the number of layers in its chain */
	/* See build_state. A draft has another `stored.chain`. */
	char exported[DIGEST_TEXT_LEN + 1];
	struct cache_layer *moved_to; /* the exported layer that has this draft's files */
	ino_t family;   /* the inode of a draft's list of times, which stacked copies share */
	bool has_times; /* that list is not empty */
	struct cache_record *records; /* oldest first */
	size_t n_children;
	size_t n_drafts;         /* whose files have moved here */
	size_t n_users;          /* references from handles */
	bool kept;               /* it is on disk, and the store keeps it across restarts */
	struct cache_item *item; /* only while a listing exists */
	UT_hash_handle hh;
};

struct cache_record {
	struct cache_layer *layer;
	struct cache_stamp stamp;
	struct cache_record *prev, *next; /* among the records of its layer */
	UT_hash_handle hh;
	char key[];
};

/* A directory of the cache. A struct cache_dir is one use of it. */
struct dir_entry {
	char id[ID_CLUSTER_LEN + 1];   /* its name on disk */
	char key[DIGEST_TEXT_LEN + 1]; /* a digest of its type and key */
	enum cache_dir_type type;
	struct cache_stamp stamp;
	int64_t size;
	uint64_t n_closed, measured_at; /* `size` is current if they are equal */
	size_t n_open, n_handles;
	bool drop_if_crashed;
	bool exclusive; /* its user does not share it */
	bool ready;     /* it is initialized */
	bool listed;    /* it is in `cache->dirs`; otherwise it is removed when it is closed */
	struct dir_entry *prev, *next;
};

struct build_cache {
	struct image_store *store;
	char *path;
	_Atomic int64_t max_bytes;   /* see build_cache_limit() */
	pthread_mutex_t maintenance; /* serializes the deleting and syncing */
	pthread_mutex_t exporting;   /* serializes the moving of drafts */
	pthread_mutex_t lock;
	pthread_cond_t dir_changed; /* a directory was closed or became ready */
	pthread_cond_t work;        /* wakes the worker */

	/* The rest is unset until cache_load(). */
	struct db *db;
	int fd;                       /* of `path` */
	struct cache_layer *layers;   /* by chain ID */
	struct cache_record *records; /* by key */
	struct dir_entry *dirs;       /* oldest first */
	struct cache_handle *handles;
	bool marked; /* the marker on disk says that this process modifies directories */

	pthread_t worker;
	bool loaded, stopping;
	int64_t due_ns;                 /* the monotonic time of the next maintenance, or 0 */
	struct cached_numbers released; /* layers that are still to be unpinned and dropped */
	struct strs trash;              /* directories that are still to be deleted */
};

/* A directory that a build has used. */
struct cache_handle_dir {
	char id[ID_CLUSTER_LEN + 1];
	char key[DIGEST_TEXT_LEN + 1];
};

/* A copy of a draft's files with their exact times. */
struct cache_handle_copy {
	const struct cache_layer *draft;
	bool whole; /* it replaces the layer, instead of being mounted on top of it */
	struct cache_dir *dir;
};

struct cache_handle {
	struct build_cache *cache;
	LIST_OF(struct cache_layer *) layers;
	LIST_OF(struct cache_handle_dir) dirs;
	LIST_OF(struct cache_handle_copy) copies;
	LIST_OF(ino_t) families; /* of the drafts whose own files it uses */
	struct strs revoked;     /* the tags that other handles have revoked since it was opened */
	struct cache_handle *prev, *next;
};

/* ---- cache.c ---- */

#define CACHE_DIRS "dirs"   /* in `cache->path`: the directories, by ID */
#define CACHE_EMPTY "empty" /* an empty lower directory */

struct build_cache *cache_lock(struct build_cache *cache);
void cache_unlock_at(struct build_cache **cache);
/* Releases the lock at the end of the scope. */
#define auto_cache_lock CLEANUP(cache_unlock_at) struct build_cache

/* Reads the cache from disk, and creates it if necessary, unless that was done before. */
int cache_load(struct build_cache *cache, struct err *e);
void cache_stamp_init(struct cache_stamp *stamp, const char *description, int64_t created_ns);
void cache_stamp_use(struct cache_stamp *stamp);

/* ---- worker.c ---- */

/* The thread that does in the background what a build should not wait for. */
void *cache_worker(void *arg);
/* Has the worker do its maintenance within `ms` milliseconds. */
void cache_schedule(struct build_cache *cache, int64_t ms);
/* Moves a directory to the trash, which the worker empties. */
void cache_discard(struct build_cache *cache, const char *path);
/* Like cache_discard(), but deletes it at once if the disk is full. Takes the lock itself. */
void cache_discard_scratch(struct build_cache *cache, const char *path);
/* The caller of these two holds only `maintenance`. */
/* Gives released layers back to the store, and empties the trash. */
void cache_collect(struct build_cache *cache);
/* Saves the times of use, syncs new layers, and has the store keep them. */
void cache_persist(struct build_cache *cache);

/* ---- index.c: the database ---- */

/* Opens the database, and loads the entries whose files exist. */
int index_open(struct build_cache *cache, struct err *e);
int index_put_record(struct build_cache *cache, const struct cache_record *record, const char *text,
		     struct err *e);
/* Reads the text of a record, or NULL. The caller frees it. */
int index_get_text(struct build_cache *cache, const char *key, char **ret, struct err *e);
/* Appends the keys of the records whose text contains `part`. */
int index_find_text(struct build_cache *cache, const char *part, struct strs *ret, struct err *e);
int index_put_dir(struct build_cache *cache, const struct dir_entry *dir, struct err *e);
/* A failure is harmless: the row is valid or is dropped when the cache is next loaded. */
void index_delete_record(struct build_cache *cache, const char *key);
void index_delete_dir(struct build_cache *cache, const char *id);
/* Writes the stamps that have changed. */
int index_flush(struct build_cache *cache, struct err *e);

/* ---- layers.c ---- */

/* Finds a layer, or adds it and its ancestors from the store. Returns 1, 0 if absent, or -errno. */
int cache_layer_get(struct build_cache *cache, const char *chain, struct cache_layer **ret,
		    struct err *e);
/* Returns whether other layers or handles refer to the layer. */
bool cache_layer_is_needed(const struct cache_layer *layer);
/* Removes a layer that is not needed, with its records. */
void cache_layer_remove(struct build_cache *cache, struct cache_layer *layer);
/* Removes the layer and then its ancestors, as far as nothing refers to them. Accepts NULL. */
void cache_layer_release(struct build_cache *cache, struct cache_layer *layer);
/* Adds a record with a zeroed stamp. */
struct cache_record *cache_record_add(struct build_cache *cache, const char *key,
				      struct cache_layer *layer);
/* Frees a record, but not its row or its layer. */
void cache_record_free(struct build_cache *cache, struct cache_record *record);
/* Like cache_record_free(), but also releases the layer. */
void cache_record_release(struct build_cache *cache, struct cache_record *record);
/* Removes the records of the images that were pulled by this name; see cached_watch_removals(). */
void cache_remove_pulled(struct build_cache *cache, const char *name);
/* Returns a held state's layer, or NULL if it is empty. Its chain is constant. Takes the lock. */
struct cache_layer *cache_handle_layer(struct cache_handle *handle,
				       const struct build_state *state);

/* ---- workspace.c: these take the lock themselves ---- */

/* An empty file that marks the directory of a layer with a canonical tar. See stack_files(). */
#define CANONICAL "canonical"

/* Opens the directory that will become the layer's. Returns a descriptor or -errno. */
int workspace_layer_open(const struct build_workspace *w, struct err *e);
/*
 * Moves the complete layer into the store under the ID `layer->chain`, and adds it to the handle.
 */
int workspace_publish(struct build_workspace *w, struct cached_layer *layer,
		      struct build_state *ret, struct err *e);

/* ---- drafts.c ---- */

bool layer_is_draft(const struct cache_layer *layer);
/* Returns the path of `name` in a layer's directory. The caller frees it. Needs no lock. */
char *layer_path(const struct build_cache *cache, const struct cache_layer *layer,
		 const char *name);
/* Reads the state of a new entry from the disk. Returns 1, 0 if its files are lost, or -errno. */
int draft_load(struct build_cache *cache, struct cache_layer *draft, struct err *e);
/* The rest take the lock themselves. */
/* Returns the layer that has the files of `layer`, and keeps them there for the handle's steps. */
const struct cache_layer *cache_handle_files(struct cache_handle *handle,
					     const struct cache_layer *layer);
/* Appends the directories that a mount of `top` needs, topmost first. `top` may be NULL. */
void cache_handle_lowers(struct cache_handle *handle, const struct cache_layer *top,
			 struct strs *ret);
/* Gives the directories that a step has copied up from exported drafts their exact times. */
int drafts_restore_dirs(const struct build_workspace *w, struct err *e);
/* Marks the empty workspace as a draft whose files are in its exported layer. */
int draft_mark_moved(const struct build_workspace *w, struct err *e);

/* ---- dirs.c ---- */

/* Adds a zeroed entry with this ID to the list. */
struct dir_entry *dir_entry_add(struct build_cache *cache, const char *id);
/* Takes the entry off the list. It is freed, and its files are discarded, once it is not open. */
void dir_entry_remove(struct build_cache *cache, struct dir_entry *dir);
void dir_entry_free(struct dir_entry *dir);
/* Returns the entry with this ID, or NULL. */
struct dir_entry *dir_entry_find(struct build_cache *cache, const char *id);
/* Measures the directories that were used since their last measurement. Takes the lock itself. */
void dirs_measure(struct build_cache *cache);

/* ---- recover.c ---- */

/* Removes the directories that a crash may have left incomplete, and those without an entry. */
int dirs_recover(struct build_cache *cache, struct err *e);
/* Records durably that directories are being modified, once for each process. */
int dirs_mark(struct build_cache *cache, struct err *e);
/* Syncs the directories and removes the marker. */
void dirs_unmark(struct build_cache *cache);

/* ---- prune.c, filter.c ---- */

/* Removes entries until the cache is within its limits. Takes the lock itself. */
int cache_evict(struct build_cache *cache, struct err *e);
/* Returns 1 if any filter matches or there are none, 0 if not, or -EINVAL. Needs no lock. */
int cache_filters_match(const struct strs *filters, const struct build_usage *usage, struct err *e);
