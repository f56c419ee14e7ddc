/*
 * Path look-ups that also work in a confined process. See resolve.h.
 */
#include "base/fs/resolve.h"

#include <fcntl.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define BELOW (RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_MAGICLINKS | RESOLVE_NO_XDEV)
#define IN_ROOT (RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS)

const struct open_how resolve_permitted[] = {
	{.flags = O_CLOEXEC | O_NOFOLLOW | O_DIRECTORY, .resolve = BELOW},
	{.flags = O_CLOEXEC | O_NOFOLLOW | O_DIRECTORY | O_PATH, .resolve = BELOW},
	{.flags = O_CLOEXEC | O_NOFOLLOW | O_PATH, .resolve = BELOW},
	{.flags = O_CLOEXEC | O_DIRECTORY | O_PATH, .resolve = IN_ROOT},
};

const char *resolve_fd_dir = "/proc/self/fd";

int resolve_open(int dir, const char *path, const struct open_how *how)
{
	for (size_t i = 0; i < RESOLVE_PERMITTED_COUNT; i++)
		if (memcmp(how, &resolve_permitted[i], sizeof *how) == 0)
			how = &resolve_permitted[i];
	return (int)syscall(SYS_openat2, dir, path, how, sizeof *how);
}
