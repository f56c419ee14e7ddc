/*
 * A list of files that is kept in a file. See list.h.
 *
 * The mapping is read-only. Changes use pwrite(), because a full disk would turn a store into
 * SIGBUS.
 */
#include "base/filesync/list.h"

#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/limits/build/source.h"

#define FLUSH_BYTES (256u << 10)
#define ALIGNMENT 8

size_t sync_entry_size(const struct sync_entry *entry)
{
	size_t n = sizeof *entry + entry->path_len + 1 + entry->link_len + 1 + entry->xattrs_len;

	return (n + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
}

bool sync_entry_equal(const struct sync_entry *a, const struct sync_entry *b)
{
	size_t n = sync_entry_size(a), from = offsetof(struct sync_entry, mode);

	return n == sync_entry_size(b) &&
	       memcmp((const char *)a + from, (const char *)b + from, n - from) == 0;
}

struct sync_entry *sync_entry_make(const struct sync_entry *fixed, const char *path,
				   const char *link, const struct buf *xattrs, struct buf *ret)
{
	static const char zeros[ALIGNMENT];
	struct sync_entry entry = *fixed;

	entry.path_len = (uint16_t)strlen(path);
	entry.link_len = (uint16_t)strlen(link);
	entry.xattrs_len = xattrs ? (uint32_t)xattrs->len : 0;
	buf_reset(ret);
	ret->max = LIMIT_SYNC_LIST;
	(void)buf_add(ret, &entry, sizeof entry);
	(void)buf_add(ret, path, entry.path_len + 1u);
	(void)buf_add(ret, link, entry.link_len + 1u);
	if (entry.xattrs_len)
		(void)buf_join(ret, xattrs);
	(void)buf_add(ret, zeros, sync_entry_size(&entry) - ret->len);
	return (struct sync_entry *)ret->p;
}

static int path_rank(char c)
{
	return c == '\0' ? -1 : c == '/' ? 0 : (unsigned char)c;
}

int sync_path_compare(const char *a, const char *b)
{
	while (*a && *a == *b)
		a++, b++;
	return path_rank(*a) - path_rank(*b);
}

void sync_list_done(struct sync_list *l)
{
	if (l->map)
		(void)munmap((void *)l->map, l->size);
	fd_close_at(&l->fd);
	buf_done(&l->pending);
	free(l->offsets);
	*l = SYNC_LIST_INIT;
}

void sync_list_begin(struct sync_list *l, int fd, const struct sync_list_header *header)
{
	*l = (struct sync_list){
		.fd = fd, .size = sizeof *header, .pending = BUF_INIT(LIMIT_SYNC_LIST)};
	(void)buf_add(&l->pending, header, sizeof *header);
}

static int list_flush(struct sync_list *l, struct err *e)
{
	int rc = l->pending.len ? file_write_bulk(l->fd, l->pending.p, l->pending.len) : 0;

	buf_reset(&l->pending);
	return rc < 0 ? err_code(e, rc, "cannot store the list of files") : 0;
}

int sync_list_add(struct sync_list *l, const struct sync_entry *entry, struct err *e)
{
	size_t n = sync_entry_size(entry);

	if (l->n >= LIMIT_SYNC_FILES || l->size + n > LIMIT_SYNC_LIST)
		return err_set(
			e, -EMSGSIZE,
			"there are more than %d files, or their list is larger than %u bytes; "
			"exclude some in .dockerignore",
			LIMIT_SYNC_FILES, LIMIT_SYNC_LIST);
	l->n++;
	l->size += n;
	(void)buf_add(&l->pending, entry, n);
	return l->pending.len < FLUSH_BYTES ? 0 : list_flush(l, e);
}

static bool list_scan(struct sync_list *l)
{
	size_t capacity = 0;

	for (size_t at = sizeof *l->map; at < l->size;) {
		const struct sync_entry *entry = (const void *)((const char *)l->map + at);

		if (l->size - at < sizeof *entry || l->size - at < sync_entry_size(entry) ||
		    !entry->path_len || entry->path[entry->path_len] ||
		    sync_entry_link(entry)[entry->link_len])
			return false;
		if (l->n == capacity) {
			capacity = 2 * capacity + 64;
			l->offsets = xreallocarray(l->offsets, capacity, sizeof *l->offsets);
		}
		l->offsets[l->n++] = (uint32_t)at;
		at += sync_entry_size(entry);
	}
	return true;
}

int sync_list_map(struct sync_list *l, struct err *e)
{
	int rc = list_flush(l, e);
	struct stat st;
	void *map;

	buf_done(&l->pending);
	l->n = 0;
	if (rc < 0)
		return rc;
	if (fstat(l->fd, &st) < 0)
		return err_sys(e, "cannot read the list of files");
	l->size = (size_t)st.st_size;
	if (l->size < sizeof *l->map || l->size > LIMIT_SYNC_LIST)
		return err_set(e, -EUCLEAN, "the list of files has an invalid size");
	map = mmap(NULL, l->size, PROT_READ, MAP_SHARED, l->fd, 0);
	if (map == MAP_FAILED)
		return err_sys(e, "cannot map the list of files");
	l->map = map;
	return list_scan(l) ? 0 : err_set(e, -EUCLEAN, "the list of files is damaged");
}

const struct sync_entry *sync_list_find(const struct sync_list *l, const char *path)
{
	size_t low = 0, high = l->n;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (sync_path_compare(sync_list_at(l, middle)->path, path) <= 0)
			low = middle + 1;
		else
			high = middle;
	}
	if (low == 0 || strcmp(sync_list_at(l, low - 1)->path, path) != 0)
		return NULL;
	return sync_list_at(l, low - 1);
}

int sync_list_set(struct sync_list *l, const struct sync_entry *entry, enum sync_state state,
		  const uint8_t *digest, struct err *e)
{
	struct sync_entry changed = {.state = state};
	size_t n = offsetof(struct sync_entry, mode);

	memcpy(changed.digest, digest ? digest : entry->digest, sizeof changed.digest);
	errno = ENOSPC; /* the reason for a short write */
	if (pwrite(l->fd, &changed, n, (const char *)entry - (const char *)l->map) != (ssize_t)n)
		return err_sys(e, "cannot update the list of files");
	return 0;
}
