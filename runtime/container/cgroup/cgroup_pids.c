/*
 * Watches pids.events. See cgroup_pids.h.
 */
#include "runtime/container/cgroup/cgroup_pids.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "runtime/container/cgroup/cgroup_internal.h"

int cgroup_pids_watch(const char *root, const char *path)
{
	struct cgroup c;
	int fd = cgroup_open(root, path, &c, NULL);

	if (fd < 0)
		return fd;
	fd = openat(c.dir[c.dir[CGROUP_PIDS] < 0 ? CGROUP_UNIFIED : CGROUP_PIDS], "pids.events",
		    O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		fd = -errno;
	cgroup_done(&c);
	return fd;
}

int cgroup_pids_refused(int fd)
{
	static const char none[] = "max 0\n";
	char text[sizeof none] = "";

	if (pread(fd, text, sizeof text - 1, 0) < 0)
		return -errno;
	return strcmp(text, none) != 0;
}
