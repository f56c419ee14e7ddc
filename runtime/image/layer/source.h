/*
 * The source of a layer that is to be unpacked.
 *
 * The store fills in a struct ingest_blob, and layer_unpack() reads the layer from it.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "runtime/image/layer/arrival.h"

/* Reports progress on the unpacking thread, a few times a second and at the end of each layer. */
typedef void image_progress_cb(void *arg, const char *diff_id, uint64_t done, uint64_t total);

/*
 * The location of a layer's blob. If `file` is set, it is that file in `dir`, which may still be
 * downloading. Otherwise it is the `size` bytes at offset `start` of `fd`.
 */
struct ingest_blob {
	int dir;
	const char *file;
	int fd;
	uint64_t start, size;
	const char *digest;
	const struct blob_arrival *arrival; /* NULL if it is complete and `digest` is verified */
	image_progress_cb *progress;        /* or NULL */
	void *progress_arg;
	bool holes; /* write runs of zeros in its files as holes */
};
