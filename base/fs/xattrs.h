/*
 * Reading the extended attributes of a file.
 */
#pragma once

#include "base/buf.h"

#define XATTR_CAPABILITY "security.capability"
#define XATTR_CAPABILITY_MAX 64 /* bytes of its value */

struct file_xattr {
	const char *name;
	const void *value;
	size_t n;
};

/* The attributes of one file at a time. Initialise `values` with the limit for their total size. */
struct xattrs {
	struct file_xattr *v;
	size_t n;
	char *names; /* all of the file's, including those that are not wanted; each ends with a NUL
		      */
	size_t names_len;
	struct buf values;
};

/*
 * Reads the attributes for which `wanted` returns true, in the kernel's order. The file is `path`,
 * which is not followed if it is a symbolic link, or `fd` if that is NULL. Returns 0, -EMSGSIZE or
 * another -errno.
 */
int xattrs_read(struct xattrs *x, int fd, const char *path, bool (*wanted)(const char *name));
/* Sorts the attributes by name. */
void xattrs_sort(struct xattrs *x);
void xattrs_done(struct xattrs *x);
