/*
 * Access to the directories that are sent and received. See directory.h.
 */
#include "base/filesync/directory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/syscall.h>

#include <linux/openat2.h>

#include "base/limits/build/source.h"

#define DIRENT_BYTES (64u << 10)

int sync_open(int root, const char *path, int flags)
{
	struct open_how how = {.flags = (unsigned)(flags | O_CLOEXEC),
			       .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS};
	long fd = syscall(SYS_openat2, root, *path ? path : ".", &how, sizeof how);

	return fd < 0 ? -errno : (int)fd;
}

static int name_compare(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

int sync_names_read(int fd, struct sync_names *ret)
{
	auto_free char *block = xmalloc(DIRENT_BYTES);
	size_t count = 0;
	ssize_t n;

	*ret = (struct sync_names){.text = BUF_INIT(LIMIT_SYNC_LIST)};
	while ((n = getdents64(fd, block, DIRENT_BYTES)) > 0) {
		for (ssize_t at = 0; at < n;) {
			const struct dirent64 *d = (const struct dirent64 *)(block + at);

			at += d->d_reclen;
			if (strcmp(d->d_name, ".") == 0 || strcmp(d->d_name, "..") == 0)
				continue;
			if (buf_add(&ret->text, d->d_name, strlen(d->d_name) + 1) < 0)
				return -EMSGSIZE;
			count++;
		}
	}
	if (n < 0)
		return -errno;
	ret->v = xcalloc(count + 1, sizeof *ret->v);
	for (char *name = ret->text.p; ret->n < count; name += strlen(name) + 1)
		ret->v[ret->n++] = name;
	qsort(ret->v, ret->n, sizeof *ret->v, name_compare);
	return 0;
}

void sync_names_done(struct sync_names *names)
{
	free(names->v);
	buf_done(&names->text);
}
