/*
 * Bringing images into the store, wherever their parts come from: an archive, a registry, another
 * node. Layers are unpacked as they are given, and everything becomes visible at once in the end,
 * or not at all. Blocks on the disk: for threads that may. Used by store_load.c and by who pulls.
 */
#pragma once

#include "runtime/image/format/config.h"
#include "runtime/image/layer/source.h"
#include "runtime/image/store/store.h"

struct ingest;

/* Makes a folder of its own below the store, which is gone after ingest_close(). */
int ingest_open(struct image_store *store, struct ingest **ret, struct err *e);
/* Forgets what is not part of a published image. */
void ingest_close(struct ingest *in);
/* The folder, for the blobs of layers. */
int ingest_dir(const struct ingest *in);

/* Makes the chain id of the layer `diff_id` on top of `chain`, "" for the first one. */
void ingest_chain(char chain[DIGEST_TEXT_LEN + 1], const char *diff_id);
/* Whether the store has a layer, by its chain id: 1 and its number, which stays until the end. */
int ingest_has(struct ingest *in, const char *chain, int64_t *ret_layer, struct err *e);
/* Unpacks a layer on top of `parent` (0: none), unless the store has it meanwhile. */
int ingest_layer(struct ingest *in, const char *chain, const char *diff_id, int64_t parent,
		 const struct ingest_blob *blob, int64_t *ret_layer, struct err *e);

/* An image whose layers are in the store. */
struct ingest_image {
	const char *id; /* the digest of its configuration */
	const char *config_text;
	size_t config_n;
	int64_t created_ns;
	const char *manifest_digest; /* NULL or "" without one */
	const char *manifest_text;
	size_t manifest_n;
	const char *index; /* the text that a digest of its names stands for, if not the manifest */
	const struct strs *names; /* whole references, with a tag or a digest */
	int64_t layer;            /* the top one, 0 for an image without layers */
};

/* Makes images visible, all or none; to be called once, last. */
int ingest_publish(struct ingest *in, const struct ingest_image *images, size_t n, struct err *e);
