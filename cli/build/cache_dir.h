/*
 * The directory of a cache of type local: an OCI layout whose index.json maps tags to manifests.
 *
 * The layout and its lock file are those of buildx, so both clients can use the same directory.
 */
#pragma once

#include "model/buildkit/common.h"

#define CACHE_DIR_BLOBS "blobs/sha256"

/* Returns the path of a blob, or NULL unless `digest` is a SHA-256 digest. The caller frees it. */
char *cache_dir_blob(const char *dir, const char *digest);
/* Gives a target of --cache-from the attribute "digest" of its tag, if the directory has it. */
void cache_dir_resolve(struct bk_target *cache);
/*
 * Makes the tag of a target of --cache-to refer to `descriptor`, which is JSON. With the attribute
 * "reset", it then removes the blobs that no tag needs. Returns -ENOENT if the directory lacks the
 * manifest.
 */
int cache_dir_update(const struct bk_target *cache, const char *descriptor, struct err *e);
