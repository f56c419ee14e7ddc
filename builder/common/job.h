/*
 * The state of one build that all modules share, and the values that pass between them.
 */
#pragma once

#include "builder/cache/cache.h"
#include "builder/common/client.h"
#include "builder/common/host.h"
#include "builder/common/progress.h"
#include "builder/common/request.h"
#include "runtime/image/format/config.h"

/* Its members do not change during the build, and all of them may be used from any thread. */
struct build_job {
	const struct build_request *request;
	const struct build_client *client;
	const struct build_host *host;
	struct cache_handle *handle;
	struct build_progress *progress;
	struct cancel *cancel; /* set if the client leaves, the daemon stops or a step fails */
};

/* Files that a step reads: a stage's root file system, a context or a download. Read-only. */
struct build_tree {
	int root;
	/* Its directories on the host, topmost first. More than one must be mounted as an overlay.
	 */
	struct strs layers;
	/* If not NULL, a digest that changes whenever any of the files does. */
	const char *version;
	/* If not NULL, returns true and the digest of a regular file's content if it is known. */
	bool (*file_digest)(void *arg, const char *path, char ret[DIGEST_TEXT_LEN + 1]);
	void *arg;
};

/* The image for one platform. Its configuration is complete, with rootfs and history. */
struct build_image {
	char *platform;
	struct image_config config;
	struct build_state state;
};

/* A step's result under one of its cache keys, for exporting the cache. */
struct build_cache_entry {
	char key[DIGEST_TEXT_LEN + 1];
	struct build_state state;
	bool final;  /* the state is one of the layers of a resulting image */
	bool stable; /* the step has this key whether it ran or came from a cache */
};

struct build_result {
	LIST_OF(struct build_image) images; /* in the order of the requested platforms */
	LIST_OF(struct build_cache_entry) cache;
};
