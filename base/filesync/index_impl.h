/*
 * How the receiver replaces an index. The order of these calls keeps the stored index true, or
 * absent, at every moment.
 */
#pragma once

#include "base/filesync/list.h"

struct filesync_index {
	int dir;
	bool trusted;          /* `list` describes the received directory */
	struct sync_list list; /* empty if not trusted */
};

/* Starts the list that will replace the index. Without an index, it is kept in memory. */
int sync_index_draft(const struct filesync_index *x, struct sync_list *ret, struct err *e);
/* Removes the stored index, before files that it lists are removed. */
int sync_index_revoke(struct filesync_index *x, struct err *e);
/* Moves `draft` into the index, once the directory has no files that it does not list. */
int sync_index_install(struct filesync_index *x, struct sync_list *draft, struct err *e);
/* Computes the version if it is missing, once all files are complete. */
int sync_index_complete(struct filesync_index *x, struct err *e);
