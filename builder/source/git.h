/*
 * Checkouts of git repositories, which are kept in the cache by commit.
 */
#pragma once

#include "builder/source/tree.h"

/*
 * Returns a checkout of `url` (see git_url_parse()) with its submodules. Other builds may share it.
 * `checksum` is a prefix of the expected commit, or NULL.
 */
int git_fetch(const struct build_job *job, struct build_vertex *v, const char *url,
	      const char *checksum, bool keep_git_dir, struct source_tree **ret, struct err *e);
