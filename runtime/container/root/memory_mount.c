/*
 * A small tmpfs on the host.
 *
 * The mount is retried without "noswap" on kernels that reject the option. See memory_mount.h.
 */
#include "runtime/container/root/memory_mount.h"

#include <errno.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

int memory_mount(const char *dir, size_t bytes, size_t files, struct err *e)
{
	char options[128];
	int rc = -EINVAL;

	if (mkdir(dir, 0700) < 0 && errno != EEXIST)
		return err_sys(e, "cannot create %s", dir);
	bytes += files * (size_t)getpagesize(); /* each file occupies whole pages */
	for (int i = 0; rc == -EINVAL && i < 2; i++) {
		(void)snprintf(options, sizeof options, "mode=0700,size=%zu,nr_inodes=%zu%s", bytes,
			       files + 1, i == 0 ? ",noswap" : "");
		rc = mount("tmpfs", dir, "tmpfs", MS_NOSUID | MS_NODEV | MS_NOEXEC, options) < 0
			     ? -errno
			     : 0;
	}
	if (rc < 0)
		return err_code(e, rc, "cannot mount a tmpfs on %s", dir);
	if (mount(NULL, dir, NULL, MS_PRIVATE, NULL) < 0)
		return err_sys(e, "cannot make the mount on %s private", dir);
	return 0;
}

int memory_unmount(const char *dir, struct err *e)
{
	while (umount2(dir, MNT_DETACH | UMOUNT_NOFOLLOW) == 0)
		;
	return errno == EINVAL || errno == ENOENT ? 0 : err_sys(e, "cannot unmount %s", dir);
}
