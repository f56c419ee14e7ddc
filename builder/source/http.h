/*
 * Downloads, which are kept in the cache and revalidated by their ETag.
 */
#pragma once

#include "builder/source/tree.h"

/*
 * Returns a tree with the one file `filename`. It has the mode 0600, and Last-Modified as its time.
 * If `checksum` is not NULL it must match, and a copy that matches is used without a request.
 */
int http_fetch(const struct build_job *job, struct build_vertex *v, const char *url,
	       const char *filename, const char *checksum, struct source_tree **ret, struct err *e);
