/*
 * Limits of reading and decompressing tar archives: layers, image archives, contexts and `cp`.
 */
#pragma once

#define LIMIT_TAR_HEADER (1u << 20)  /* bytes of an extended header or a long name, as in Docker */
#define LIMIT_TAR_EXTENSIONS 256     /* extended headers and long names before one member */
#define LIMIT_TAR_EXTENTS (1u << 20) /* extents of a sparse member; each takes 16 bytes */
#define LIMIT_TAR_WINDOW_LOG 29      /* zstd and xz keep up to 2^29 bytes of history */
