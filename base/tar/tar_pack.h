/*
 * Archiving a file or a directory tree.
 *
 * The archive is produced in pieces. The content of a large file is handed out as a descriptor, so
 * that the caller can send it without copying it. Sockets are left out. File systems of the kernel,
 * such as /proc, appear as empty directories. These functions block.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"

struct tar_pack;

/*
 * The next bytes of the archive: `len` bytes at `p`, then `file_len` bytes read from `file`. If the
 * file has become shorter, the caller must supply zeros for the rest.
 */
struct tar_piece {
	const char *p;
	size_t len;
	int file; /* borrowed until the next piece */
	uint64_t file_len;
	const char *name; /* of that file */
};

/*
 * Prepares to archive the O_PATH descriptor `source`, and takes ownership of it. Its member is
 * called `name`. A file system mounted below it with the device `hidden` appears empty; 0 is none.
 */
struct tar_pack *tar_pack_new(int source, const char *name, dev_t hidden);
void tar_pack_free(struct tar_pack *p); /* accepts NULL */
/*
 * Leaves out the member of the source, which must be a directory, and the end of the archive. With
 * the name "", its files have no prefix. Times after `*latest_s` are set to it, unless that is
 * NULL; it must outlive `p`. Call this before tar_pack_next().
 */
void tar_pack_content_only(struct tar_pack *p, const int64_t *latest_s);
/*
 * Archives the content of a directory exactly, with the extended attributes for which `wanted`
 * returns true, times in nanoseconds, holes, and hard links of every type. Call this before
 * tar_pack_next().
 */
void tar_pack_exact(struct tar_pack *p, bool (*wanted)(const char *name));
/* Archives what `map` returns for each user or group ID. Call this before tar_pack_next(). */
void tar_pack_map_ids(struct tar_pack *p, int64_t (*map)(const void *arg, int64_t id, bool group),
		      const void *arg);
/* Returns 1 and a piece that is valid until the next call, 0 at the end, or -errno. */
int tar_pack_next(struct tar_pack *p, struct tar_piece *ret, struct err *e);

/* Returns whether `fd` is on a file system that is an interface of the kernel, such as procfs. */
bool tar_is_kernel_fs(int fd);
/* Opens the file of an O_PATH descriptor for reading. Returns a descriptor or -errno. */
int tar_reopen(int path_fd);
