/*
 * Lookups that tell a failure from an absent file. See lookup.h.
 */
#include "base/fs/lookup.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

int file_exists(int dir, const char *path)
{
	if (faccessat(dir, path, F_OK, 0) == 0)
		return 1;
	return errno == ENOENT || errno == ENOTDIR ? 0 : -errno;
}

const struct dirent *dir_next(DIR *dir, int *ret_error)
{
	const struct dirent *d;

	do {
		errno = 0;
		d = readdir(dir);
	} while (d && (strcmp(d->d_name, ".") == 0 || strcmp(d->d_name, "..") == 0));
	*ret_error = d ? 0 : -errno;
	return d;
}
