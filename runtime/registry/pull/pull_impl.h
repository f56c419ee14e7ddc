/*
 * State and functions shared by the files that implement pull.h.
 */
#pragma once

#include <pthread.h>

#include "runtime/image/store/ingest.h"
#include "runtime/registry/pull/manifest.h"
#include "runtime/registry/pull/pull.h"

struct layer {
	char chain[DIGEST_TEXT_LEN + 1];
	const char *diff_id;
	const struct offer_blob *blob;
	struct fetch *fetch; /* NULL if the store already has the layer */
	int64_t layer;       /* its number in the store, in that case */
	/* Progress, for pull_poll(). */
	enum pull_phase phase;
	uint64_t done, total;
};

struct pull {
	struct image_store *store;
	struct fetcher *fetcher;
	struct image_ref ref;
	struct image_platform platform;
	bool all_tags, has_platform, for_task;
	struct cancel cancel;
	struct repository repo;
	struct registry_conn *conn;
	struct supply *supply; /* or NULL */
	bool by_id;            /* requested by ID, so it gets no name and no registry has it */
	unsigned offers;       /* failed offers that could not be blamed on a node */
	char failed[DIGEST_TEXT_LEN + 1]; /* the blob that failed to unpack */
	LIST_OF(struct pull_result) results;
	/* The image being pulled. The lock protects these members against pull_poll(). */
	pthread_mutex_t lock;
	unsigned image;
	const char *tag;
	bool known;
	struct layer *layers;
	size_t n;
	struct pull_layer *last; /* the final progress, saved when `layers` is freed */
	size_t n_last;
};

/* An image whose metadata is known and whose layers are still to be downloaded. */
struct pending_image {
	const char *tag;    /* the requested tag or digest */
	const char *digest; /* its digest in the registry, or NULL if unknown */
	struct image_offer offer;
	struct supply *supply; /* the source of its layers; NULL for the registry */
};

/* ---- pull.c ---- */

/* Returns the requested digest, or else the tag. */
const char *pull_tag(const struct pull *p);
/* Completes the message of an error for the user. Returns `rc`. */
int pull_error(struct pull *p, int rc, struct err *e);

/* ---- pull_layers.c ---- */

/* Pairs the blobs with their diff IDs. Both are borrowed until pull_layers_end(). */
void pull_layers_set(struct pull *p, const struct offer_blob *blobs, const struct strs *diff_ids);
/* Pins the layers that the store has, and starts downloading the others. */
int pull_layers_begin(struct pull *p, struct ingest *in, struct supply *supply, struct err *e);
/* Unpacks the layers as they arrive. `*ret_top` is the top layer's number in the store. */
int pull_layers_unpack(struct pull *p, struct ingest *in, int64_t *ret_top, struct err *e);
/* Ends the downloads, and saves the final progress for pull_poll(). */
void pull_layers_end(struct pull *p);

/* ---- pull_image.c ---- */

/* Downloads the image's layers, publishes it and adds its result. */
int pull_image(struct pull *p, const struct pending_image *b, struct err *e);
/* Fetches the configuration and builds an offer, which takes over the texts in `m`. */
int pull_manifest_offer(struct pull *p, struct manifest *m, struct image_offer *ret, struct err *e);
int pull_from_registry(struct pull *p, const char *tag, struct err *e);
/*
 * Checks whether the store already has the image. Returns 0 if not, 1 if it has it under this name,
 * 2 if it only had to be tagged, or -errno.
 */
int pull_from_store(struct pull *p, const char *tag, struct err *e);

/* ---- pull_nodes.c ---- */

/* Returns 0 once the image is in the store, SUPPLY_REGISTRY to fall back, or -errno. */
int pull_from_nodes(struct pull *p, const char *tag, struct err *e);
