/*
 * Reading the extended attributes of a file. See xattrs.h.
 */
#include "base/fs/xattrs.h"

#include <errno.h>
#include <linux/limits.h>
#include <string.h>
#include <sys/xattr.h>

int xattrs_read(struct xattrs *x, int fd, const char *path, bool (*wanted)(const char *name))
{
	size_t count = 0, at = 0;
	char *value;
	ssize_t n;

	if (!x->names)
		x->names = xmalloc(XATTR_LIST_MAX + XATTR_SIZE_MAX);
	value = x->names + XATTR_LIST_MAX;
	x->n = x->names_len = 0;
	buf_reset(&x->values);
	n = path ? llistxattr(path, x->names, XATTR_LIST_MAX)
		 : flistxattr(fd, x->names, XATTR_LIST_MAX);
	if (n < 0)
		return errno == ENOTSUP ? 0 : -errno;
	x->names_len = (size_t)n;
	for (const char *name = x->names; name < x->names + x->names_len;
	     name += strlen(name) + 1) {
		if (!wanted(name))
			continue;
		n = path ? lgetxattr(path, name, value, XATTR_SIZE_MAX)
			 : fgetxattr(fd, name, value, XATTR_SIZE_MAX);
		if (n < 0 && errno == ENODATA) /* it was removed in the meantime */
			continue;
		if (n < 0)
			return -errno;
		if (buf_add(&x->values, value, (size_t)n) < 0)
			return -EMSGSIZE;
		x->v = xreallocarray(x->v, count + 1, sizeof *x->v);
		x->v[count++] = (struct file_xattr){.name = name, .n = (size_t)n};
	}
	for (; x->n < count; at += x->v[x->n++].n)
		x->v[x->n].value = buf_text(&x->values) + at;
	return 0;
}

static int xattr_compare(const void *a, const void *b)
{
	return strcmp(((const struct file_xattr *)a)->name, ((const struct file_xattr *)b)->name);
}

void xattrs_sort(struct xattrs *x)
{
	if (x->n > 1)
		qsort(x->v, x->n, sizeof *x->v, xattr_compare);
}

void xattrs_done(struct xattrs *x)
{
	free(x->v);
	free(x->names);
	buf_done(&x->values);
}
