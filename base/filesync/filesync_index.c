/*
 * The index of a received directory. See filesync_index.h and index_impl.h.
 */
#include "base/filesync/filesync_index.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include <openssl/sha.h>

#include "base/filesync/index_impl.h"

#define INDEX_FILE "index"
#define DRAFT_FILE "index.new"
#define DISK_BLOCK 4096

static const struct sync_list_header new_header = {.format = "shoal-index 2"};

struct filesync_index *filesync_index_open(int dir)
{
	struct filesync_index *x = xcalloc(1, sizeof *x);

	x->dir = dir;
	x->list.fd = openat(dir, INDEX_FILE, O_RDWR | O_CLOEXEC);
	x->trusted = x->list.fd >= 0 && sync_list_map(&x->list, NULL) == 0 &&
		     memcmp(x->list.map->format, new_header.format, sizeof new_header.format) == 0;
	if (!x->trusted)
		sync_list_done(&x->list);
	return x;
}

void filesync_index_free(struct filesync_index *x)
{
	if (!x)
		return;
	sync_list_done(&x->list);
	free(x);
}

const uint8_t *filesync_index_digest(const struct filesync_index *x, const char *path)
{
	const struct sync_entry *entry = sync_list_find(&x->list, path);

	return entry && S_ISREG(entry->mode) && entry->state != SYNC_MISSING ? entry->digest : NULL;
}

const uint8_t *filesync_index_version(const struct filesync_index *x)
{
	return x->list.map->version;
}

uint64_t filesync_index_size(const struct filesync_index *x)
{
	uint64_t blocks = x->list.size / DISK_BLOCK;

	for (size_t i = 0; i < x->list.n; i++) {
		const struct sync_entry *entry = sync_list_at(&x->list, i);

		blocks += ((uint64_t)entry->size + DISK_BLOCK - 1) / DISK_BLOCK +
			  S_ISDIR(entry->mode);
	}
	return blocks * DISK_BLOCK;
}

int sync_index_draft(const struct filesync_index *x, struct sync_list *ret, struct err *e)
{
	int fd = x ? openat(x->dir, DRAFT_FILE, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600)
		   : memfd_create("file list", MFD_CLOEXEC);

	if (fd < 0)
		return err_sys(e, "cannot store the list of files");
	sync_list_begin(ret, fd, &new_header);
	return 0;
}

int sync_index_revoke(struct filesync_index *x, struct err *e)
{
	x->trusted = false;
	if (unlinkat(x->dir, INDEX_FILE, 0) < 0 && errno != ENOENT)
		return err_sys(e, "cannot remove the earlier list of files");
	return 0;
}

int sync_index_install(struct filesync_index *x, struct sync_list *draft, struct err *e)
{
	if (renameat(x->dir, DRAFT_FILE, x->dir, INDEX_FILE) < 0)
		return err_sys(e, "cannot store the list of files");
	sync_list_done(&x->list);
	x->list = *draft;
	x->trusted = true;
	*draft = SYNC_LIST_INIT;
	return 0;
}

int sync_index_complete(struct filesync_index *x, struct err *e)
{
	const struct sync_list_header *header = x->list.map;
	uint8_t version[FILESYNC_DIGEST_LEN] = {0};

	if (memcmp(header->version, version, sizeof version) != 0)
		return 0;
	(void)SHA256((const uint8_t *)(header + 1), x->list.size - sizeof *header, version);
	errno = ENOSPC; /* the reason for a short write */
	if (pwrite(x->list.fd, version, sizeof version,
		   offsetof(struct sync_list_header, version)) != sizeof version)
		return err_sys(e, "cannot update the list of files");
	return 0;
}

bool filesync_xattr_allowed(const char *name)
{
	return strncmp(name, "user.", 5) == 0 || strcmp(name, "security.capability") == 0;
}
