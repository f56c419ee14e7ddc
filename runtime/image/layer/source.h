/*
 * The source of a layer that is to be unpacked.
 *
 * The store fills in a struct ingest_blob, and layer_unpack() reads the layer from it.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "runtime/image/layer/arrival.h"

/* Called on the loading thread, at most a few times a second and at the end of each layer. */
typedef void image_progress_cb(void *arg, const char *diff_id, uint64_t done, uint64_t total);

/*
 * Where one layer's bytes are: in a file of `dir`, whole or still arriving, or without a name in
 * `size` bytes of `fd`.
 */
struct ingest_blob {
	int dir;
	const char *file;
	int fd;
	uint64_t start, size;
	const char *digest;
	const struct blob_arrival *arrival; /* NULL: it is whole, and has that digest */
	image_progress_cb *progress;        /* of unpacking; or NULL */
	void *progress_arg;
	bool holes; /* zeros in its files take no room */
};
