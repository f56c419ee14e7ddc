/*
 * Members of a tar archive.
 *
 * Headers are written in the POSIX pax format: a ustar header, preceded by an extended header where
 * that is not enough. Names are bytes, and are never converted between character sets.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>
#include <time.h>

#include "base/fs/create.h"

#define TAR_BLOCK 512
#define TAR_END (2 * TAR_BLOCK) /* zeros that end an archive */

enum tar_type {
	TAR_FILE = '0',
	TAR_HARDLINK = '1',
	TAR_SYMLINK = '2',
	TAR_CHAR_DEVICE = '3',
	TAR_BLOCK_DEVICE = '4',
	TAR_DIRECTORY = '5',
	TAR_FIFO = '6',
};

/* All pointers are borrowed. */
struct tar_member {
	const char *name;
	const char *link; /* the target of a link; otherwise NULL or "" */
	enum tar_type type;
	mode_t mode; /* permissions, including setuid, setgid and sticky */
	int64_t uid, gid, size;
	struct timespec mtime;
	dev_t device;
	const struct file_xattr *xattrs;
	size_t n_xattrs;
	const char *comment; /* the pax record of this name, or NULL */
	/* These two are only for writing. */
	bool nanoseconds;    /* write the fraction of `mtime` */
	int64_t sparse_size; /* unless 0, the file's size; the content is in GNU's sparse format 1.0
			      */
};

struct ustar {
	char name[100], mode[8], uid[8], gid[8], size[12], mtime[12], checksum[8], type;
	char link[100], magic[6], version[2], user[32], group[32], major[8], minor[8];
	char prefix[155], unused[12];
};
_Static_assert(sizeof(struct ustar) == TAR_BLOCK, "a header is one block");

/* Returns the member for a file, without its size, link target and extended attributes. */
struct tar_member tar_member_of(const char *name, const struct stat *st);
/* Returns the metadata that the member's file gets. As in Docker, only 32 bits of an ID count. */
struct file_meta tar_member_meta(const struct tar_member *m);
/* Returns the number of zeros that follow content of this size. */
size_t tar_padding(uint64_t size);
/* Returns the header's checksum, ignoring what its checksum field holds. */
uint64_t tar_checksum(const struct ustar *h);
/* Appends the member's header. Returns 0 or -EMSGSIZE. */
int tar_header_write(const struct tar_member *m, struct buf *to);
/* Appends at most TAR_END zeros. Returns 0 or -EMSGSIZE. */
int tar_zeros_write(size_t n, struct buf *to);
