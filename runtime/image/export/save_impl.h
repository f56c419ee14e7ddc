/*
 * What the files of saving images share: what was found, and what is written of it.
 */
#pragma once

#include "runtime/image/layer/layer.h"
#include "runtime/image/format/reference.h"
#include "runtime/image/export/save.h"
#include "runtime/image/store/store_impl.h"

struct saved_layer {
	int64_t n;
	char diff_id[DIGEST_TEXT_LEN + 1];
	struct layer_stored stored; /* how it is written; found out by saved_parts_make() */
};

struct saved_image {
	char *id;
	struct strs names; /* whole, with tags */
	char *config;
	size_t config_n;
	char *manifest; /* as it came, or NULL */
	size_t manifest_n;
	LIST_OF(struct saved_layer) layers;
};
struct saved_images {
	LIST_OF(struct saved_image) list;
	size_t configs_n;
};

/* Finds all, and pins their layers, which stay pinned after an error as well. */
int saved_images_find(struct image_store *store, const struct strs *names, const char *platform,
		      struct saved_images *ret, struct err *e);
void saved_images_done(struct image_store *store, struct saved_images *images);

/* A file of the archive: a text, or the tar of a layer. */
struct saved_part {
	char *name;
	char *text; /* NULL: a layer */
	uint64_t size;
	struct saved_layer layer;
};
struct saved_parts {
	LIST_OF(struct saved_part) list;
};

/* All files of the archive, in their order. */
int saved_parts_make(struct image_store *store, struct saved_images *images,
		     struct saved_parts *ret, struct err *e);
void saved_parts_done(struct saved_parts *parts);
