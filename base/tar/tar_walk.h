/*
 * The hard links that a walk over a directory tree has found.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/stat.h>

/* The files with several hard links, and the first path of each. Zeroed, it is empty. */
struct tar_links {
	struct tar_link *items;
	size_t bytes, max_bytes; /* 0 stands for LIMIT_COPY_LINKS */
	bool full;               /* a path was not remembered */
};

/*
 * Returns the earlier path of the file, or else remembers `path` and returns NULL. Above
 * `max_bytes` no more paths are remembered, so further links become separate files.
 */
const char *tar_links_note(struct tar_links *links, const struct stat *st, const char *path);
void tar_links_done(struct tar_links *links);
