/*
 * The index of a remote cache, which maps cache keys to chains of layers.
 *
 * An inline cache is the member CACHE_INLINE_KEY of an image's configuration. A registry cache is a
 * manifest whose configuration is the index. In both, a layer's blob is an entry of the manifest.
 * This header is private to builder/export.
 */
#pragma once

#include "builder/common/job.h"

#define CACHE_INLINE_KEY "shoal.cache.v1"
#define CACHE_CONFIG_TYPE "application/vnd.shoal.cache.config.v1+json"

/* Layers are numbered from 1 in the order of the list, and 0 is the empty state. */
struct cache_layer {
	char *diff_id;
	uint32_t parent; /* an earlier layer */
	uint32_t blob;   /* its position among the manifest's layers, from 0 */
};

struct cache_record {
	uint32_t layer;
	int64_t created_ns;
	char *origin; /* see build_state; may be NULL */
};

struct cache_index {
	LIST_OF(struct cache_layer) layers;
	MAP_OF(struct cache_record) records;
};
extern const struct table cache_index_table;

/*
 * Parses and validates an untrusted index for a manifest with `n_blobs` layers. Returns 0, -EINVAL
 * or -EMSGSIZE. Free `ret` with table_done().
 */
int cache_index_read(const char *text, size_t n_blobs, struct cache_index *ret, struct err *e);

/* ---- cache_export.c ---- */

struct cache_export;

/* Appends the index of the image's steps, as JSON. */
int cache_export_inline(const struct build_job *job, const struct build_result *result,
			const struct build_image *image, struct buf *ret, struct err *e);
/* Pushes the cache, on a vertex of its own. */
int cache_export_registry(const struct build_job *job, const struct build_result *result,
			  const struct cache_export *options, struct err *e);
