/*
 * Limits of a build's outputs and remote caches.
 */
#pragma once

#define LIMIT_BUILD_OUTPUTS 64 /* outputs of one build, and caches that it exports or imports */
#define LIMIT_BUILD_NAMES 256  /* image names of one output */
/* A remote cache's index with this many of each still fits into LIMIT_IMAGE_CONFIG. */
#define LIMIT_REMOTE_CACHE_RECORDS 16384
#define LIMIT_REMOTE_CACHE_LAYERS 8192
