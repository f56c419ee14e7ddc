/*
 * Recognising a tar archive and its compression from the first bytes.
 *
 * As in Docker, file names and media types play no part.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#define TAR_MAGIC_MAX 10 /* bytes that tar_compression_of() needs */

enum tar_compression { TAR_PLAIN, TAR_GZIP, TAR_ZSTD, TAR_BZIP2, TAR_XZ };

enum tar_compression tar_compression_of(const void *p, size_t n);
/* Returns whether data that starts with these bytes, up to TAR_BLOCK, is a tar or is compressed. */
bool tar_detect(const void *p, size_t n);
