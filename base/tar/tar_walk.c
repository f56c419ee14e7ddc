/*
 * Sorted directory listings and the table of hard links. See tar_walk.h.
 */
#include "base/tar/tar_walk.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/hash.h"
#include "base/limits/copy.h"

struct tar_link {
	struct {
		dev_t dev;
		ino_t ino;
	} key;
	char *path;
	UT_hash_handle hh;
};

static int name_order(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static int names_collect(DIR *dir, struct tar_names *names)
{
	const struct dirent *entry;
	const char *name;
	size_t n = 0;

	for (errno = 0; (entry = readdir(dir)); errno = 0) {
		if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
			continue;
		if (buf_add(&names->text, entry->d_name, strlen(entry->d_name) + 1) < 0)
			return -EMSGSIZE;
		n++;
	}
	if (errno)
		return -errno;
	names->v = xcalloc(n + 1, sizeof *names->v);
	for (name = names->text.p; names->n < n; name += strlen(name) + 1)
		names->v[names->n++] = name;
	qsort(names->v, n, sizeof *names->v, name_order);
	return 0;
}

int tar_names_read(int dir, size_t max_bytes, struct tar_names *ret)
{
	int fd = openat(dir, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC), rc;
	DIR *stream;

	*ret = (struct tar_names){.text = BUF_INIT(max_bytes)};
	if (fd < 0)
		return -errno;
	stream = fdopendir(fd);
	if (!stream) {
		fd_close_at(&fd);
		return -errno;
	}
	rc = names_collect(stream, ret);
	closedir(stream);
	return rc;
}

void tar_names_done(struct tar_names *names)
{
	buf_done(&names->text);
	free(names->v);
	*names = (struct tar_names){0};
}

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
	if (links->bytes + sizeof *l + strlen(path) > LIMIT_COPY_LINKS)
		return NULL;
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
}
