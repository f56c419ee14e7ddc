/*
 * Deletes unused preallocated segments before the log is loaded.
 *
 * raft_uv would read each one in full (8 MiB of zeros) before deleting it, which delays the
 * daemon's start.
 */
#include <dirent.h>
#include <fcntl.h>
#include <string.h>

#include "base/mem.h"
#include "manager/raft/raft_disk_impl.h"

/* Returns true if the file was never written, and false if the file system cannot tell. */
static bool is_blank(int dirfd, const char *name)
{
	auto_close int fd = openat(dirfd, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);

	return fd >= 0 && lseek(fd, 0, SEEK_DATA) < 0 && errno == ENXIO;
}

void disk_trim(const struct raft_disk *d)
{
	DIR *dir = opendir(d->dir);
	struct dirent *entry;

	while (dir && (entry = readdir(dir)))
		if (strncmp(entry->d_name, "open-", strlen("open-")) == 0 &&
		    is_blank(dirfd(dir), entry->d_name))
			(void)unlinkat(dirfd(dir), entry->d_name, 0);
	if (dir)
		(void)closedir(dir);
}
