/*
 * What the builder needs from the client of a build.
 *
 * Each protocol implements the operations that it can and leaves the others NULL. They block, stop
 * early if `cancel` is set, and may be called from several threads at once.
 */
#pragma once

#include <sys/types.h>

#include "base/filesync/filesync.h"
#include "runtime/registry/registry.h"

/* A byte stream from or to the client. One thread may read while another writes. */
struct build_stream {
	/* Returns the number of bytes, 0 at the end, or -errno. */
	ssize_t (*read)(struct build_stream *s, void *p, size_t n, struct err *e);
	int (*write)(struct build_stream *s, const void *p, size_t n, struct err *e);
	/* Ends the output, and waits until the client has accepted it. */
	int (*finish)(struct build_stream *s, struct err *e);
	void (*free)(struct build_stream *s);
	/* Ends the output without waiting. Only the stream of an SSH agent needs to have this. */
	void (*close_write)(struct build_stream *s);
};

/* A blob in one of the client's cache directories. */
struct build_blob {
	const char *dir, *digest;
	int64_t size;
};

struct build_client;

struct build_client_ops {
	/* Copies the client's directory `mount`. Returns -ENOENT if it offers no such directory. */
	int (*sync)(const struct build_client *c, const char *mount,
		    const struct filesync_filter *filter, const struct filesync_target *target,
		    struct cancel *cancel, struct err *e);
	/* Opens the context `url`, which starts with BUILD_UPLOAD_PREFIX, for reading. */
	int (*upload)(const struct build_client *c, const char *url, struct cancel *cancel,
		      struct build_stream **ret, struct err *e);
	/* Returns the credentials for a registry's domain. `ret` stays empty if there are none. */
	int (*login)(const struct build_client *c, const char *domain, struct cancel *cancel,
		     struct registry_login *ret, struct err *e);
	/* Returns a secret in locked memory (see secret_memory.h), or -ENOENT. */
	int (*secret)(const struct build_client *c, const char *id, struct cancel *cancel,
		      struct bytes *ret, struct err *e);
	/* Returns 0 if the client offers the SSH agent `id`, or -ENOENT. */
	int (*ssh_check)(const struct build_client *c, const char *id, struct cancel *cancel,
			 struct err *e);
	/* Opens one connection to that agent. */
	int (*ssh_open)(const struct build_client *c, const char *id, struct cancel *cancel,
			struct build_stream **ret, struct err *e);
	/* Opens the file of the output with this index for writing. */
	int (*output_file)(const struct build_client *c, size_t output, struct cancel *cancel,
			   struct build_stream **ret, struct err *e);
	/* Sends the files of the output with this index. */
	int (*output_dir)(const struct build_client *c, size_t output,
			  const struct filesync_source *source, struct cancel *cancel,
			  struct err *e);
	/* Returns 1 if the directory has a blob with this digest and size, 0 if not, or -errno. */
	int (*blob_exists)(const struct build_client *c, const struct build_blob *blob,
			   struct cancel *cancel, struct err *e);
	/* Passes the blob's bytes to `take`. The caller must verify their digest and size. */
	int (*blob_read)(const struct build_client *c, const struct build_blob *blob,
			 int (*take)(void *arg, const void *p, size_t n, struct err *e), void *arg,
			 struct cancel *cancel, struct err *e);
	/* Stores the blob, of which `fill` provides the `n` bytes at offset `at`. */
	int (*blob_write)(const struct build_client *c, const struct build_blob *blob,
			  int (*fill)(void *arg, void *p, size_t n, int64_t at, struct err *e),
			  void *arg, struct cancel *cancel, struct err *e);
};

struct build_client {
	const struct build_client_ops *ops;
	void *arg;
	/* Identifies the client's host and directory, to reuse their earlier copy. May be NULL.
	 */
	const char *shared_key;
};
