/*
 * The table of hard links. See tar_walk.h.
 */
#include "base/tar/tar_walk.h"

#include <string.h>

#include "base/hash.h"
#include "base/limits/copy.h"
#include "base/mem.h"

struct tar_link {
	struct {
		dev_t dev;
		ino_t ino;
	} key;
	char *path;
	UT_hash_handle hh;
};

const char *tar_links_note(struct tar_links *links, const struct stat *st, const char *path)
{
	struct tar_link *l, key = {0};

	if (st->st_nlink < 2)
		return NULL;
	key.key.dev = st->st_dev;
	key.key.ino = st->st_ino;
	/* NOLINTNEXTLINE(clang-analyzer-core.*): numbers are hashed byte by byte */
	HASH_FIND(hh, links->items, &key.key, sizeof key.key, l);
	if (l)
		return l->path;
	if (links->bytes + sizeof *l + strlen(path) >
	    (links->max_bytes ? links->max_bytes : LIMIT_COPY_LINKS)) {
		links->full = true;
		return NULL;
	}
	links->bytes += sizeof *l + strlen(path);
	l = xmemdup(&key, sizeof key);
	l->path = xstrdup(path);
	HASH_ADD(hh, links->items, key, sizeof l->key, l);
	return NULL;
}

void tar_links_done(struct tar_links *links)
{
	struct tar_link *l, *next;

	HASH_ITER (hh, links->items, l, next) {
		HASH_DEL(links->items, l);
		free(l->path);
		free(l);
	}
	links->bytes = 0;
	links->full = false;
}
