/*
 * What a walk over a directory tree keeps in memory: sorted names, and the paths of hard links.
 */
#pragma once

#include <sys/stat.h>

#include "base/buf.h"

struct tar_names {
	const char **v;
	size_t n;
	struct buf text; /* each name ends with a NUL */
};

/*
 * Lists the directory `dir`, which may be an O_PATH descriptor, in byte order. Returns -EMSGSIZE if
 * the names exceed `max_bytes`, or another -errno. Call tar_names_done() in either case.
 */
int tar_names_read(int dir, size_t max_bytes, struct tar_names *ret);
void tar_names_done(struct tar_names *names);

/* The files with several hard links, and the first path of each. Zeroed, it is empty. */
struct tar_links {
	struct tar_link *items;
	size_t bytes;
};

/*
 * Returns the earlier path of the file, or else remembers `path` and returns NULL. Above
 * LIMIT_COPY_LINKS no more paths are remembered, so further links become separate files.
 */
const char *tar_links_note(struct tar_links *links, const struct stat *st, const char *path);
void tar_links_done(struct tar_links *links);
