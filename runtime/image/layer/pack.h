/*
 * Compressing a layer for a registry or an archive.
 *
 * The output contains no name or timestamp, so on one host a layer always gives the same bytes.
 */
#pragma once

#include "base/cancel.h"
#include "runtime/image/layer/layer.h"

enum layer_compression { LAYER_GZIP, LAYER_ZSTD, LAYER_UNCOMPRESSED };
extern const char *const layer_compression_names[LAYER_UNCOMPRESSED + 1];

struct pack_options {
	enum layer_compression compression;
	/* On the scale of gzip or zstd; NULL for the default. The nearest supported one is used. */
	const int64_t *level;
	struct cancel *cancel; /* or NULL */
};

/*
 * Writes the compressed layer to `fd` and describes it in `ret`. Errors as for layer_reader_next(),
 * -ECANCELED and -ENOSPC.
 */
int layer_pack(int layer_dir, const char *diff_id, const struct pack_options *options, int fd,
	       struct layer_stored *ret, struct err *e);
