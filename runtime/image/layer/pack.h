/*
 * A layer's tar as gzip, for who takes no plain ones. It has no name and no time in it: on one host
 * the same layer gives the same bytes. Knows no store. Used inside runtime/image only.
 */
#pragma once

#include "runtime/image/layer/layer.h"

/* Writes it to `fd` and says what it has become. Errors as layer_reader_next(), and -ENOSPC. */
int layer_pack(int layer_dir, const char *diff_id, int fd, struct layer_stored *ret, struct err *e);
