/*
 * Compressing a layer with gzip for a push.
 *
 * The gzip header contains no name or timestamp, so on one host a layer always gives the same
 * bytes.
 */
#pragma once

#include "runtime/image/layer/layer.h"

/*
 * Writes the compressed layer to `fd` and describes it in `ret`. Errors as for layer_reader_next(),
 * and -ENOSPC.
 */
int layer_pack(int layer_dir, const char *diff_id, int fd, struct layer_stored *ret, struct err *e);
