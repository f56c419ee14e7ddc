/*
 * Contexts that arrive as one stream: a tar archive, or a Dockerfile without any other files.
 */
#pragma once

#include "builder/source/tree.h"
#include "runtime/image/layer/blob.h"

/*
 * Extracts an archive into a temporary tree and returns 1. As with Docker, its files keep their
 * owners unless the build is classic. Any other data is appended to `ret_text`; then the tree is
 * empty and the result is 0.
 */
int archive_context(const struct build_job *job, blob_read_cb *read_cb, void *arg,
		    struct source_tree **ret, struct buf *ret_text, struct err *e);
