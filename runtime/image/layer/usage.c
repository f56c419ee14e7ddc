/*
 * Measuring a directory. See usage.h.
 */
#include "runtime/image/layer/usage.h"

#include <dirent.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/tar/tar_walk.h"

#define USAGE_DEPTH 256 /* limits open descriptors; deeper files are not counted */

static int usage_below(int dirfd, const char *name, int depth, struct tar_links *links,
		       int64_t *ret, struct err *e)
{
	int fd = openat(dirfd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC), rc = 0;
	DIR *dir = fd < 0 ? NULL : fdopendir(fd);
	struct stat st;

	if (!dir) {
		rc = errno == ENOENT ? 0 : err_sys(e, "cannot read directory %s", name);
		if (fd >= 0)
			close(fd);
		return rc;
	}
	for (struct dirent *d; rc == 0 && (d = readdir(dir));) {
		if (strcmp(d->d_name, ".") == 0 || strcmp(d->d_name, "..") == 0)
			continue;
		if (fstatat(fd, d->d_name, &st, AT_SYMLINK_NOFOLLOW) < 0)
			continue; /* a running container may have just removed it */
		if (S_ISDIR(st.st_mode) && depth < USAGE_DEPTH)
			rc = usage_below(fd, d->d_name, depth + 1, links, ret, e);
		else if ((S_ISREG(st.st_mode) || S_ISLNK(st.st_mode)) &&
			 !tar_links_note(links, &st, ""))
			*ret += st.st_size;
	}
	closedir(dir);
	return rc;
}

int dir_usage(int dirfd, const char *name, int64_t *ret, struct err *e)
{
	CLEANUP(tar_links_done) struct tar_links links = {0};

	return usage_below(dirfd, name, 0, &links, ret, e);
}
