/*
 * Protecting the runtime from its containers.
 *
 * This file re-executes the binary read-only, hides the command line and restores the file limit.
 * See self.h.
 */
#include "runtime/container/launch/self.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/container/root/mount.h"

/* The contiguous memory in which the kernel placed the command line and the environment. */
static struct {
	char *at;
	size_t n;
	char *kept; /* a copy, while the original is blank */
} args_area;

#define SEALS (F_SEAL_SEAL | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_WRITE)

/* Checks whether our binary is on a read-only mount or is a sealed memfd. */
static int is_safe(bool *ret, struct err *e)
{
	auto_close int exe = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
	struct statfs st;

	if (exe < 0 || fstatfs(exe, &st) < 0)
		return err_sys(e, "cannot inspect the runtime's own binary");
	*ret = (st.f_flags & ST_RDONLY) || fcntl(exe, F_GET_SEALS) == SEALS;
	return 0;
}

/* Copies our binary to a sealed memfd, for a user who may not mount. */
static int sealed_copy(struct err *e)
{
	auto_close int exe = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
	auto_close int copy = memfd_create("runtime", MFD_CLOEXEC | MFD_ALLOW_SEALING);
	struct stat st;
	off_t at = 0;

	if (exe < 0 || copy < 0 || fstat(exe, &st) < 0)
		return err_sys(e, "cannot copy the runtime's own binary");
	while (at < st.st_size)
		if (sendfile(copy, exe, &at, (size_t)(st.st_size - at)) <= 0)
			return err_sys(e, "cannot copy the runtime's own binary");
	if (fcntl(copy, F_ADD_SEALS, SEALS) < 0)
		return err_sys(e, "cannot seal the copy of the runtime's own binary");
	return TAKE_FD(copy);
}

int self_protect(char **argv, struct err *e)
{
	auto_close int copy = -1;
	bool safe = false;
	int rc = is_safe(&safe, e);

	if (rc < 0 || safe)
		return rc;
	copy = mount_clone_path("/proc/self/exe", false, NULL);
	if (copy < 0)
		copy = sealed_copy(e);
	else
		rc = mount_set(copy, MOUNT_ATTR_RDONLY, 0, 0, false);
	if (copy < 0)
		return copy;
	if (rc < 0)
		return err_code(e, rc, "cannot protect the runtime's own binary");
	syscall(SYS_execveat, copy, "", argv, environ, AT_EMPTY_PATH);
	return err_sys(e, "cannot execute the runtime's own binary");
}

void self_execute(char **argv, char **env)
{
	execve("/proc/self/exe", argv, env);
}

/* Skips the strings of `v` that lie contiguously from `end` on, and returns the new end. */
static char *self_follow(char **v, char *end)
{
	for (; *v && *v == end; v++)
		end += strlen(end) + 1;
	return end;
}

void self_args_record(char **argv)
{
	if (!argv[0])
		return;
	args_area.at = argv[0];
	args_area.n = (size_t)(self_follow(environ, self_follow(argv, argv[0])) - argv[0]);
}

bool self_hide(void)
{
	if (!args_area.n || args_area.kept)
		return false;
	args_area.kept = xmalloc(args_area.n);
	memcpy(args_area.kept, args_area.at, args_area.n);
	memset(args_area.at, 0, args_area.n);
	return true;
}

void self_show(void)
{
	memcpy(args_area.at, args_area.kept, args_area.n);
	free(TAKE_PTR(args_area.kept));
}

char **self_environment(void)
{
	char **ret;
	size_t n = 0;

	if (!args_area.kept)
		return environ;
	while (environ[n])
		n++;
	ret = xcalloc(n + 1, sizeof(*ret));
	for (size_t i = 0; i < n; i++) {
		size_t at = (size_t)(environ[i] - args_area.at);

		ret[i] = environ[i] >= args_area.at && at < args_area.n ? args_area.kept + at
									: environ[i];
	}
	return ret;
}

/* ---- The file descriptor limit ---- */

#define FILES_NAME "SHOAL_SOFT_NOFILE"

static struct {
	bool raised;
	rlim_t soft; /* the original soft limit */
} files;

void self_files_raise(void)
{
	struct rlimit limit;

	if (files.raised || getrlimit(RLIMIT_NOFILE, &limit) < 0 ||
	    limit.rlim_cur == limit.rlim_max)
		return;
	files.soft = limit.rlim_cur;
	limit.rlim_cur = limit.rlim_max;
	files.raised = setrlimit(RLIMIT_NOFILE, &limit) == 0;
}

const char *self_files_env(char ret[SELF_FILES_TEXT])
{
	(void)snprintf(ret, SELF_FILES_TEXT, FILES_NAME "=%llu", (unsigned long long)files.soft);
	return files.raised ? ret : NULL;
}

void self_files_restore(void)
{
	const char *text = getenv(FILES_NAME);
	unsigned long long soft;
	struct rlimit limit;
	char *end;

	if (!text || getrlimit(RLIMIT_NOFILE, &limit) < 0)
		return;
	errno = 0;
	soft = strtoull(text, &end, 10);
	if (errno || end == text || *end || soft > limit.rlim_max)
		return;
	limit.rlim_cur = soft;
	(void)setrlimit(RLIMIT_NOFILE, &limit);
}
