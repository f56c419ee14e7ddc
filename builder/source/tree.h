/*
 * The files of one source, in a directory of the build cache.
 *
 * The files are in its subdirectory "files", which leaves room for an index or other metadata.
 */
#pragma once

#include "base/filesync/filesync_index.h"
#include "base/path/path_pattern.h"
#include "builder/common/job.h"

#define SOURCE_FILES "files"

struct source_tree {
	struct build_tree tree;
	struct cache_dir *dir;
	struct filesync_index *index;     /* the digests of the files, or NULL */
	char digest[DIGEST_TEXT_LEN + 1]; /* of a download's only file */
	char version[DIGEST_TEXT_LEN + 1];
	bool discard; /* remove it from the cache when it is freed */
};

/* Opens the directory. Call cache_dir_ready() for it to be kept. */
int source_tree_open(const struct build_job *job, const struct cache_dir_options *options,
		     struct source_tree **ret, struct err *e);
/* Opens an empty directory that is removed when the tree is freed. */
int source_tree_temporary(const struct build_job *job, const char *description,
			  struct source_tree **ret, struct err *e);
void source_tree_free(struct source_tree *t); /* accepts NULL */
void source_tree_free_at(struct source_tree **t);
#define auto_source_tree CLEANUP(source_tree_free_at) struct source_tree

/* Sets the tree's version to a digest of these bytes. */
void source_tree_version(struct source_tree *t, const void *p, size_t n);
/*
 * Appends the content of a regular file, resolving links inside the tree. Returns 1, or 0 if the
 * file does not exist.
 */
int source_tree_read(const struct source_tree *t, const char *path, struct buf *ret, struct err *e);
/* Removes all that `ignored` matches, and follows no link. The tree must not be shared. */
int source_tree_filter(const struct source_tree *t, const struct path_patterns *ignored,
		       struct cancel *cancel, struct err *e);
