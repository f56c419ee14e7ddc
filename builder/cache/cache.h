/*
 * The build cache: the results of steps, and directories that are kept between builds.
 *
 * A state is a root file system, that is, a chain of layers in the image store. A record maps a
 * cache key to a state and keeps its layers. A handle belongs to one build and protects everything
 * that the build has used from removal. All functions block, and any thread may call them.
 *
 * A step's layer is a draft if its files have other times than its tar, or if its parent is a
 * draft. The store has it under an ID of its own, so that no image uses it. Exporting a state
 * creates the layers that unpacking its tars would create.
 */
#pragma once

#include "base/cancel.h"
#include "runtime/image/store/store.h"

struct build_cache;
struct cache_handle;

/* A plain value, valid as long as the handle that returned it. Zeroed, it is the empty state. */
struct build_state {
	char chain[DIGEST_TEXT_LEN + 1];    /* its top layer's chain ID or draft ID, or "" */
	int64_t layer;                      /* that layer's number in the store */
	int64_t created_ns;                 /* when the step that produced it ran; 0 for an image */
	char exported[DIGEST_TEXT_LEN + 1]; /* the chain ID of its tars, or "" */
	/* For the solver: a digest of the instructions and inputs that led to it, or "". */
	char origin[DIGEST_TEXT_LEN + 1];
	bool forced; /* for the solver: it is the result of a build with --no-cache */
};

/* ---- The cache ---- */

/* Only allocates: the first use reads the cache. `max_bytes` is as for build_cache_limit(). */
int build_cache_open(struct image_store *store, int64_t max_bytes, struct build_cache **ret,
		     struct err *e);
void build_cache_close(struct build_cache *cache); /* all handles must be closed */
/*
 * Sets the size above which entries are evicted: 0 for the default, or -1 for no
 * limit. This does not block.
 */
void build_cache_limit(struct build_cache *cache, int64_t max_bytes);

/* An entry of the cache as users see it, in GET /system/df and `builder du`. */
struct build_usage {
	char *id;
	struct strs parents;
	char *type; /* "regular", "source.local", "source.git.checkout" or "exec.cachemount" */
	char *description;
	bool in_use;
	bool shared; /* an image has the same layer, so removing the entry frees nothing */
	bool is_mutable;
	int64_t size;
	int64_t created_ns, last_used_ns;
	int64_t usage_count;
};
struct build_usages {
	LIST_OF(struct build_usage) list;
};
extern const struct table build_usage_table;
extern const struct table build_usages_table;

struct build_prune {
	bool all;
	struct strs filters; /* in BuildKit's syntax: "type==regular,description~=apt" */
	int64_t unused_ns;   /* only entries that have been unused for this long */
	int64_t keep_bytes, max_used_bytes, min_free_bytes; /* 0 if not given */
};

/* Lists the entries that match `which`, of which only the filters and the age apply. */
int build_cache_usage(struct build_cache *cache, const struct build_prune *which,
		      struct build_usages *ret, struct err *e);
/* Removes matching entries that are not in use, least recently used first, and lists them. */
int build_cache_prune(struct build_cache *cache, const struct build_prune *which,
		      struct build_usages *ret, struct err *e);

/* ---- Handles and states ---- */

int cache_handle_open(struct build_cache *cache, struct cache_handle **ret, struct err *e);
/* Releases everything that the handle holds, and evicts entries if the cache is over its limit. */
void cache_handle_close(struct cache_handle *handle);

/* Returns the state of an image, given its full ID, or -ENOENT. */
int cache_handle_image(struct cache_handle *handle, const char *id, struct build_state *ret,
		       struct err *e);
/* Returns 1 and the state with this chain ID, or 0 if the store lacks it. */
int cache_handle_chain(struct cache_handle *handle, const char *chain, struct build_state *ret,
		       struct err *e);
/* Appends the state's diff IDs, bottom first. */
int cache_handle_diff_ids(struct cache_handle *handle, const struct build_state *state,
			  struct strs *ret, struct err *e);
/*
 * Makes the handle's later mounts of this state, and its workspaces on it, show the times that the
 * steps wrote. Otherwise they may show those of the tars. If a layer has been exported, the files
 * whose times differ are copied, once for all builds.
 */
int cache_handle_exact_times(struct cache_handle *handle, const struct build_state *state,
			     struct cancel *cancel, struct err *e);
/* Declares that no step uses the handle's mounts any more, so that exports need not copy files. */
void cache_handle_steps_done(struct cache_handle *handle);
/*
 * Returns the state whose files are those of the tars, which is the one that an image can use. The
 * files are moved there, or copied if the steps of any handle use them.
 */
int cache_handle_export(struct cache_handle *handle, const struct build_state *state,
			struct cancel *cancel, struct build_state *ret, struct err *e);
/*
 * Continues `parent` with the state `imported`, which a step has produced on another host and whose
 * tars have lost the exact times. Its new files get times that keep them newer than those of
 * `parent`. `epoch_s` is as for workspace_commit().
 */
int cache_handle_import(struct cache_handle *handle, const struct build_state *parent,
			const struct build_state *imported, const int64_t *epoch_s,
			struct build_state *ret, struct err *e);
/*
 * Mounts the state read-only, without attaching it anywhere, and returns its root in `*ret_root`,
 * which the caller closes. Appends its directories, topmost first and at least two, to `ret_layers`
 * unless that is NULL.
 */
int cache_handle_mount(struct cache_handle *handle, const struct build_state *state, int *ret_root,
		       struct strs *ret_layers, struct err *e);
/*
 * Puts the top layer of `top`, which may be the empty state, on `parent`. Its files are shared if a
 * build on this host created them, and copied otherwise.
 */
int cache_handle_stack(struct cache_handle *handle, const struct build_state *parent,
		       const struct build_state *top, struct build_state *ret, struct err *e);
/* Exports `state`, and merges its layers above its ancestor `base` into one. */
int cache_handle_squash(struct cache_handle *handle, const struct build_state *base,
			const struct build_state *state, struct build_state *ret, struct err *e);

/* ---- Records ---- */

/* Returns 1 and the state that is recorded under `key`, or 0. A hit counts as a use. */
int cache_handle_lookup(struct cache_handle *handle, const char *key, struct build_state *ret,
			struct err *e);
/* Records the state, with its time, under `key`, and replaces an earlier record. */
int cache_handle_record(struct cache_handle *handle, const char *key,
			const struct build_state *state, const char *description, struct err *e);
/* Like these two, for a record that also holds a text. `*ret_text` may be NULL; free it. */
int cache_handle_lookup_text(struct cache_handle *handle, const char *key, struct build_state *ret,
			     char **ret_text, struct err *e);
int cache_handle_record_text(struct cache_handle *handle, const char *key,
			     const struct build_state *state, const char *description,
			     const char *text, struct err *e);
/*
 * Removes the records whose text contains `tag`. The other handles that are open now may have used
 * what the tag stands for, so their later records with it are discarded too.
 */
int cache_handle_revoke(struct cache_handle *handle, const char *tag, struct err *e);

/*
 * The description of a pulled image's record is this prefix and the image's full name. The record
 * is removed when that name is removed from the image store.
 */
#define CACHE_PULLED_PREFIX "pulled from "

/* ---- Workspaces ---- */

/* The directories of a writable overlay on top of a state. */
struct build_workspace {
	struct cache_handle *handle;
	struct build_state parent;
	char *dir; /* an absolute path with free space for the step's other temporary files */
	char *upper, *work; /* below `dir` */
	char *options;      /* for overlayfs; they allow only one mount with `work` */
	struct strs lowers; /* topmost first; at least one */
};

int workspace_open(struct cache_handle *handle, const struct build_state *parent,
		   struct build_workspace *ret, struct err *e);
/* Mounts the overlay without attaching it anywhere. Close `*ret_root` before committing. */
int workspace_mount(struct build_workspace *w, int *ret_root, struct err *e);
/*
 * Turns the upper directory into a layer without copying it. If the step changed nothing, the
 * result has the parent's layers. Its tar has no time after `*epoch_s`, unless that is NULL.
 */
int workspace_commit(struct build_workspace *w, const int64_t *epoch_s, struct cancel *cancel,
		     struct build_state *ret, struct err *e);
/* Removes what is left of the workspace, which may be zeroed. */
void workspace_close(struct build_workspace *w);
#define auto_workspace CLEANUP(workspace_close) struct build_workspace

/* ---- Directories ---- */

enum cache_dir_type {
	CACHE_DIR_MOUNT,
	CACHE_DIR_LOCAL,
	CACHE_DIR_GIT,
	CACHE_DIR_HTTP,
	CACHE_DIR_TIMES
};

/* What happens if a directory is already open. */
enum cache_sharing {
	CACHE_SHARED,  /* both use it */
	CACHE_PRIVATE, /* the second user gets another directory with the same key */
	CACHE_LOCKED,  /* the second user waits */
};

struct cache_dir_options {
	enum cache_dir_type type;
	const char *key; /* any text; NULL for a temporary directory that is removed on closing */
	const char *description;
	enum cache_sharing sharing;
	bool reset; /* drop the earlier ones, if this is the handle's first use of the key */
	bool drop_if_crashed; /* drop it if the daemon is killed; implied for all but mounts */
};

struct cache_dir {
	char *path; /* absolute */
	int fd;
	/* It is new and empty. Other users wait until cache_dir_ready() or until it is closed. */
	bool fresh;
	int64_t size; /* its size in bytes, if the user sets it; -1 to have it measured */
};

int cache_dir_open(struct cache_handle *handle, const struct cache_dir_options *options,
		   struct cancel *cancel, struct cache_dir **ret, struct err *e);
/* Marks a fresh directory as initialized. One that is closed without this call is removed. */
void cache_dir_ready(struct cache_dir *dir);
/* Closes the directory, and removes it if `discard` is set. Accepts NULL. */
void cache_dir_close(struct cache_dir *dir, bool discard);
