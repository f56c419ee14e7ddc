/*
 * A list of files that is kept in a file, so that its length costs almost no memory.
 *
 * Entries are appended, and then the list is mapped. From then on only their state and digest
 * change. Numbers are in the host's byte order.
 */
#pragma once

#include "base/buf.h"
#include "base/filesync/filesync_index.h"

enum sync_state {
	SYNC_MISSING, /* it may be absent or incomplete on disk */
	SYNC_PRESENT,
	SYNC_STALE,      /* it is complete and has this digest, but it changed while it was sent */
	SYNC_UNVERIFIED, /* it is on disk, but its metadata cannot show whether it has changed */
};

struct sync_entry {
	uint8_t digest[FILESYNC_DIGEST_LEN]; /* of a regular file */
	uint32_t state;
	/* sync_entry_equal() compares all bytes from here on. */
	uint32_t mode; /* st_mode */
	int64_t size, mtime_ns;
	int64_t changed_ns; /* of a file with content: its ctime if that was sent, or its mtime */
	uint64_t device, inode;
	uint16_t path_len, link_len;
	uint32_t xattrs_len;
	/*
	 * The path and the link, each followed by a NUL; then for each extended attribute its name,
	 * a NUL, a uint32_t length and the value; then zeros up to a multiple of 8 bytes.
	 */
	char path[];
};

size_t sync_entry_size(const struct sync_entry *entry);
/* Compares the files' paths and metadata. */
bool sync_entry_equal(const struct sync_entry *a, const struct sync_entry *b);
/* Creates an entry in `ret` from `fixed` and the texts, and returns it. */
struct sync_entry *sync_entry_make(const struct sync_entry *fixed, const char *path,
				   const char *link, const struct buf *xattrs, struct buf *ret);

static inline const char *sync_entry_link(const struct sync_entry *entry)
{
	return entry->path + entry->path_len + 1;
}

static inline const char *sync_entry_xattrs(const struct sync_entry *entry)
{
	return sync_entry_link(entry) + entry->link_len + 1;
}

/* Like strcmp(), in the protocol's order, where "/" comes before all other characters. */
int sync_path_compare(const char *a, const char *b);

struct sync_list_header {
	char format[16];
	uint8_t version[FILESYNC_DIGEST_LEN]; /* zeros until all files are complete */
};

struct sync_list {
	int fd;
	size_t n, size;     /* entries and bytes */
	struct buf pending; /* appended, but not yet written */
	const struct sync_list_header *map;
	uint32_t *offsets; /* of the entries in `map` */
};
#define SYNC_LIST_INIT ((struct sync_list){.fd = -1})

void sync_list_done(struct sync_list *l);
/* Starts a list in the empty file `fd`, and takes ownership of that. */
void sync_list_begin(struct sync_list *l, int fd, const struct sync_list_header *header);
int sync_list_add(struct sync_list *l, const struct sync_entry *entry, struct err *e);
/* Maps `l->fd` for the functions below. Returns -EUCLEAN if the file is damaged. */
int sync_list_map(struct sync_list *l, struct err *e);

static inline const struct sync_entry *sync_list_at(const struct sync_list *l, size_t i)
{
	return (const struct sync_entry *)((const char *)l->map + l->offsets[i]);
}

/* Returns the last entry with this path, or NULL. */
const struct sync_entry *sync_list_find(const struct sync_list *l, const char *path);
/* Sets an entry's state, and its digest unless that is NULL. */
int sync_list_set(struct sync_list *l, const struct sync_entry *entry, enum sync_state state,
		  const uint8_t *digest, struct err *e);
