/*
 * containerd's content service, through which a session offers the directories of local caches.
 *
 * A store is one such directory, and holds blobs by their digests. The client itself maintains the
 * directory's index.json, which maps tags to manifests.
 */
#pragma once

#include "model/buildkit/common.h"

#define BK_STORE_ID                                                                  \
	"buildkit-attachable-store-id" /* metadata: BK_LOCAL_STORE and the directory \
					*/
#define BK_LOCAL_STORE "local:"
/* The key of a build's response that has the JSON descriptor of the exported manifest. */
#define BK_CACHE_MANIFEST "cache.manifest"

/* The request is a bk_name with the digest, and the response is a bk_content_info. */
#define BK_CONTENT_INFO "/containerd.services.content.v1.Content/Info"
/* The request is a bk_content_read, and the responses are bk_content_data. */
#define BK_CONTENT_READ "/containerd.services.content.v1.Content/Read"
/* Each bk_content_write gets a bk_content_written, or ALREADY_EXISTS if the store has the blob. */
#define BK_CONTENT_WRITE "/containerd.services.content.v1.Content/Write"

struct bk_content_blob {
	char *digest;
	int64_t size;
};
struct bk_content_info {
	struct bk_content_blob blob;
};
extern const struct table bk_content_info_table;

struct bk_content_read {
	char *digest;
	int64_t offset;
	int64_t size; /* 0 for the rest of the blob */
};
extern const struct table bk_content_read_table;

struct bk_content_data {
	int64_t offset;
	struct bytes data;
};
extern const struct table bk_content_data_table;

enum { BK_WRITE_STAT, BK_WRITE_DATA, BK_WRITE_COMMIT };

struct bk_content_write {
	int64_t action;
	char *ref; /* identifies the upload; required in the first message */
	int64_t total;
	char *expected; /* the blob's digest */
	int64_t offset;
	struct bytes data;
};
extern const struct table bk_content_write_table;

struct bk_content_written {
	int64_t action;
	int64_t offset; /* bytes so far */
	char *digest;   /* after the commit */
};
extern const struct table bk_content_written_table;
