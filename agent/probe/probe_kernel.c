/*
 * Probes of the kernel's system calls and security modules. See probe.h.
 */
#include <fcntl.h>
#include <linux/sched.h>
#include <pthread.h>
#include <sched.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "agent/probe/probe.h"
#include "base/file.h"
#include "base/mem.h"
#include "base/spawn.h"
#include "net/kernel/probe.h"
#include "runtime/container/seccomp/seccomp_filter.h"

/* ---- System calls ---- */

static bool failed_with(long result, int code)
{
	return result < 0 && errno == code;
}

/*
 * Returns the name of a missing feature, newest first, or NULL. Each call is invalid or has no
 * effect, and needs no privileges to show whether the kernel knows it.
 */
static const char *missing_system_call(void)
{
	struct clone_args into_cgroup = {.flags = ~0ULL, .cgroup = 1};
	auto_close int self = (int)syscall(SYS_pidfd_open, getpid(), 0);
	bool has_pidfd = !failed_with(self, ENOSYS);

	if (failed_with(syscall(SYS_mount_setattr, -1, "", ~0U, NULL, 0), ENOSYS))
		return "mount_setattr()";
	if (close_range(~0U, ~0U, CLOSE_RANGE_CLOEXEC) < 0)
		return "close_range() with CLOSE_RANGE_CLOEXEC";
	if (!has_pidfd || failed_with(setns(self, CLONE_NEWUTS), EINVAL))
		return "setns() with a pidfd";
	if (!failed_with(syscall(SYS_clone3, &into_cgroup, sizeof into_cgroup), EINVAL))
		return "clone3() with CLONE_INTO_CGROUP";
	if (failed_with(syscall(SYS_openat2, -1, "", NULL, 0), ENOSYS))
		return "openat2()";
	return NULL;
}

int probe_kernel(struct err *e)
{
	const char *missing = missing_system_call();
	struct utsname host = {0};
	size_t n;

	if (!missing)
		return 0;
	(void)uname(&host);
	n = strspn(host.release, "0123456789");
	if (host.release[n] == '.')
		n += 1 + strspn(host.release + n + 1, "0123456789");
	host.release[n] = '\0';
	if (strverscmp(host.release, PROBE_KERNEL_MIN) < 0)
		return err_set(e, -ENOSYS,
			       "Shoal needs Linux " PROBE_KERNEL_MIN " or later; this is %s, which "
			       "lacks %s. Install a newer kernel",
			       host.release, missing);
	return err_set(e, -ENOSYS,
		       "Shoal needs %s, which Linux %s should have but this process cannot use. "
		       "Run shoald outside of any sandbox or seccomp filter that blocks it",
		       missing, host.release);
}

/* ---- Security modules ---- */

/* Returns the first character of a small file, or 0 if it cannot be read. */
static char first_character(const char *path)
{
	auto_buf text = BUF_INIT(16);

	if (file_read_at(AT_FDCWD, path, &text) < 0)
		return '\0';
	return buf_text(&text)[0];
}

static struct host_features host_features;

static void host_features_probe(void)
{
	auto_close int root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
	auto_close int profiles = open(PROBE_APPARMOR_PROFILES, O_RDONLY | O_CLOEXEC);
	char enforce = first_character("/sys/fs/selinux/enforce");
	struct host_features *f = &host_features;

	probe_cgroups(root, &f->cgroups);
	f->seccomp = seccomp_is_supported();
	f->apparmor = first_character("/sys/module/apparmor/parameters/enabled") == 'Y';
	/* A daemon in a container cannot load profiles. */
	if (f->apparmor && profiles >= 0 && !getenv("container"))
		f->apparmor_parser = spawn_find("apparmor_parser");
	if (enforce)
		f->selinux = enforce == '1' ? SELINUX_ENFORCING : SELINUX_PERMISSIVE;
}

const struct host_features *engine_host_features(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, host_features_probe);
	return &host_features;
}

bool engine_host_forwards(void)
{
	return net_forwards();
}
