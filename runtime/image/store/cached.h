/*
 * The image store's interface for the build cache.
 *
 * The cache is the third kind of owner of a layer, after images and containers. A new layer is not
 * synced and only pinned, so the store forgets it after a crash. Once its files are on disk, the
 * cache "keeps" it, which lasts until the cache drops it. All functions are thread-safe.
 */
#pragma once

#include "runtime/image/store/store.h"

struct cached_layer {
	int64_t number;
	int64_t size;      /* total bytes of its files */
	int64_t blob_size; /* bytes of its original blob; 0 if it keeps none */
	char chain[DIGEST_TEXT_LEN + 1];
	char parent[DIGEST_TEXT_LEN + 1]; /* a chain ID, or "" */
	char diff_id[DIGEST_TEXT_LEN + 1];
};

struct cached_numbers {
	LIST_OF(int64_t) list;
};

/* ---- Layers ---- */

/* Finds the chain ID of an image's top layer, or "". Returns -ENOENT if there is no such image. */
int cached_image_chain(struct image_store *store, const char *id, char ret[DIGEST_TEXT_LEN + 1],
		       struct err *e);
/* Finds and pins a layer. Returns 1 if it exists, 0 if not, or -errno. */
int cached_layer_pin(struct image_store *store, const char *chain, struct cached_layer *ret,
		     struct err *e);
/*
 * Moves the complete layer directory `dir` into the store, on top of the layer `parent` (0 for
 * none). If the store has that chain ID, it leaves `dir` alone. Either way it sets `layer->number`
 * and pins the layer.
 */
int cached_layer_add(struct image_store *store, const char *dir, int64_t parent,
		     struct cached_layer *layer, struct err *e);
/* Releases one pin. cached_layers_drop() deletes the layer if nothing else uses it. */
void cached_layer_unpin(struct image_store *store, int64_t number);
/* Returns the absolute path of a layer's files; 0 is an empty layer. The caller frees it. */
char *cached_layer_path(const struct image_store *store, int64_t number);

/* Makes the cache an owner of these layers, whose files must be durable. */
int cached_layers_keep(struct image_store *store, const struct cached_numbers *layers,
		       struct err *e);
/* Gives up these layers, and moves all unused ones to the trash. See cached_trash_move(). */
int cached_layers_drop(struct image_store *store, const struct cached_numbers *layers,
		       struct strs *trash, struct err *e);
/* Appends the layers that the cache keeps, in ascending order. */
int cached_layers_kept(struct image_store *store, struct cached_numbers *ret, struct err *e);
/* Appends the layers that images or containers use, in ascending order. */
int cached_layers_shared(struct image_store *store, struct cached_numbers *ret, struct err *e);
/*
 * Has the store call `removed` whenever images or containers may have stopped using a layer. It is
 * called without the store's lock and may block. NULL ends the calls, and waits for a running one.
 * `name` is a full name that was removed, even if the store lacked it; "" if all unused names were;
 * or NULL.
 */
void cached_watch_removals(struct image_store *store, void (*removed)(void *arg, const char *name),
			   void *arg);
void cached_numbers_sort(struct cached_numbers *numbers);
/* Returns whether the sorted list has this number. */
bool cached_numbers_has(const struct cached_numbers *sorted, int64_t number);

/* ---- Directories ---- */

/* Returns the absolute path of the data root. */
const char *cached_data_root(const struct image_store *store);
/* Creates a directory that is removed when the store is next opened. The caller frees `*ret`. */
int cached_scratch_new(struct image_store *store, char **ret, struct err *e);
/* Moves a directory in the data root to the trash, and adds its new name to `trash`. */
int cached_trash_move(struct image_store *store, const char *path, struct strs *trash,
		      struct err *e);
/* Deletes the listed entries of the trash, which can take a long time. */
int cached_trash_remove(struct image_store *store, const struct strs *trash, struct err *e);
