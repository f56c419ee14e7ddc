/*
 * Running a network server of the host without privileges. See jail.h.
 */
#include "runtime/container/jail/jail.h"

#include <fcntl.h>
#include <grp.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "base/file.h"
#include "runtime/container/jail/jail_impl.h"
#include "runtime/container/process/caps.h"
#include "runtime/container/root/mount.h"
#include "runtime/container/seccomp/seccomp_filter.h"

#define JAIL_UID 2147484091u /* 2^31 + 443 */
#define JAIL_UID_SMALL 65533u
#define JAIL_TASKS 4096    /* threads of all jailed programs */
#define JAIL_EARLY_FDS 128 /* among which a server has the epoll instances of its threads */
#define UID_MAP_BYTES (16u << 10)
#define ROOT_FLAGS (MS_NOSUID | MS_NODEV | MS_NOEXEC)

uid_t jail_uid(void)
{
	auto_buf map = BUF_INIT(UID_MAP_BYTES);

	if (file_read_at(AT_FDCWD, "/proc/self/uid_map", &map) < 0)
		return JAIL_UID;
	return strstr(buf_text(&map), " 4294967295\n") ? JAIL_UID : JAIL_UID_SMALL;
}

static void jail_file_set(const char *path, const char *value)
{
	auto_close int fd = open(path, O_WRONLY | O_CLOEXEC);

	if (fd >= 0)
		(void)file_write_fd(fd, value, strlen(value));
}

int jail_enter(int namespaces, struct err *e)
{
	(void)setsid();
	(void)umask(022);
	jail_file_set("/proc/self/oom_score_adj", "0"); /* not the daemon's protection */
	jail_file_set("/proc/self/coredump_filter", "0");
	/* A core dump would put private keys on disk. The limit 1 also stops dumps to a pipe. */
	if (setrlimit(RLIMIT_CORE, &(struct rlimit){1, 1}) < 0)
		(void)setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
	if (unshare(CLONE_NEWNS | CLONE_NEWIPC | namespaces) < 0 ||
	    mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) < 0)
		return err_sys(e, "cannot create a mount namespace");
	return 0;
}

int jail_source_open(const char *path, uint64_t attrs, bool recursive, struct err *e)
{
	auto_close int fd = mount_clone_path(path, recursive, e);
	int rc;

	if (fd < 0)
		return fd;
	rc = mount_set(fd, attrs | MOUNT_ATTR_NOSUID, 0, 0, true);
	return rc < 0 ? err_code(e, rc, "cannot restrict the mount of %s", path) : TAKE_FD(fd);
}

/* The root is already the jail's, which holds nothing but the earlier mounts. */
static int jail_attach(const struct jail_mount *m, struct err *e)
{
	const char *slash = strrchr(m->target, '/');
	auto_free char *parent = xstrndup(m->target, slash ? (size_t)(slash - m->target) + 1 : 0);
	auto_close int source = m->fd, target = -1;
	struct stat st;
	int rc;

	if (fstat(source, &st) < 0)
		return err_sys(e, "cannot mount %s", m->target);
	rc = dir_make(S_ISDIR(st.st_mode) ? m->target : parent, 0755, e);
	if (rc < 0)
		return rc;
	if (!S_ISDIR(st.st_mode))
		(void)mknod(m->target, S_IFREG, 0);
	target = open(m->target, O_PATH | O_CLOEXEC);
	rc = target < 0 ? -errno : mount_attach(source, target);
	return rc < 0 ? err_code(e, rc, "cannot mount %s", m->target) : 0;
}

int jail_pivot(const struct jail_mount *mounts, size_t n, struct err *e)
{
	/* Any directory that every host has can take the new root. */
	if (mount("tmpfs", "/proc", "tmpfs", ROOT_FLAGS, "mode=0755") < 0 || chdir("/proc") < 0 ||
	    syscall(SYS_pivot_root, ".", ".") < 0 || umount2(".", MNT_DETACH) < 0 || chdir("/") < 0)
		return err_sys(e, "cannot change the root directory");
	for (size_t i = 0; i < n; i++)
		if (jail_attach(&mounts[i], e) < 0)
			return e->code;
	return 0;
}

int jail_seal(struct err *e)
{
	if (mount(NULL, "/", NULL, MS_REMOUNT | MS_BIND | MS_RDONLY | ROOT_FLAGS, NULL) < 0)
		return err_sys(e, "cannot make the root directory read-only");
	return 0;
}

/* Builds the root from the mounts at `*arguments`, and advances that to the program. */
static int jail_root(char ***arguments, struct err *e)
{
	struct jail_mount mounts[JAIL_MOUNTS];
	char **at = *arguments;
	size_t n = 0;

	for (; n < JAIL_MOUNTS && at[0] && strcmp(at[0], "--") != 0 && at[1] && at[2]; at += 3) {
		uint64_t attrs = strcmp(at[0], "rw") == 0 ? MOUNT_ATTR_NOEXEC : MOUNT_ATTR_RDONLY;
		int fd = jail_source_open(at[1], attrs, true, e);

		if (fd >= 0)
			mounts[n++] = (struct jail_mount){fd, at[2]};
		else if (fd != -ENOENT)
			return fd;
	}
	if (!at[0] || strcmp(at[0], "--") != 0 || !at[1] || !at[2])
		return err_set(e, -EINVAL, "invalid arguments; only shoald uses " JAIL_OPTION);
	*arguments = at + 2;
	if (jail_pivot(mounts, n, e) < 0 || jail_seal(e) < 0)
		return e->code;
	return chdir(at[1]) < 0 ? err_sys(e, "cannot enter %s", at[1]) : 0;
}

int jail_user(uid_t uid, struct err *e)
{
	const struct cap_sets none = {0};

	(void)setrlimit(RLIMIT_NPROC, &(struct rlimit){JAIL_TASKS, JAIL_TASKS});
	if (cap_sets_limit(&none, e) < 0)
		return e->code;
	if (setgroups(0, NULL) < 0 || setresgid(uid, uid, uid) < 0 || setresuid(uid, uid, uid) < 0)
		return err_sys(e, "cannot change to user %u", uid);
	if (prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) < 0)
		return err_sys(e, "cannot set no_new_privs");
	return cap_sets_apply(&none, e);
}

int jail_calls(struct buf *code, struct err *e)
{
	struct sock_fprog filter;

	if (!seccomp_is_supported())
		return 0;
	if (!code->len && seccomp_default_compile(0, code, e) < 0)
		return e->code;
	filter.len = (unsigned short)(code->len / sizeof *filter.filter);
	filter.filter = (void *)code->p;
	if (syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_SPEC_ALLOW, &filter))
		return err_sys(e, "cannot load the seccomp filter");
	return 0;
}

int jail_main(char **arguments)
{
	struct err e = ERR_INIT;
	auto_buf filter = BUF_INIT(SECCOMP_BPF_MAX);
	uid_t uid = jail_uid();
	auto_free char *pid = xasprintf("%d\n", getpid());

	jail_file_set(*arguments++, pid);
	if (jail_enter(0, &e) == 0 && jail_root(&arguments, &e) == 0 && jail_user(uid, &e) == 0 &&
	    jail_calls(&filter, &e) == 0) {
		/* This comes last, because compiling the filter writes to a file. */
		(void)setrlimit(RLIMIT_FSIZE, &(struct rlimit){0, 0});
		execv(arguments[0], arguments);
		(void)err_sys(&e, "cannot execute %s", arguments[0]);
	}
	(void)fprintf(stderr, "%s\n", err_text(&e));
	return EXIT_NOT_RUN;
}

int jail_unpoll_main(const char *pid)
{
	auto_close int pidfd = (int)syscall(SYS_pidfd_open, strtol(pid, NULL, 10), 0);

	for (int fd = 0; pidfd >= 0 && fd < JAIL_EARLY_FDS; fd++) {
		auto_free char *path = xasprintf("/proc/%s/fd/%d", pid, fd);
		auto_close int epoll = -1;
		char kind[32] = "";

		if (readlink(path, kind, sizeof kind - 1) < 0 ||
		    strcmp(kind, "anon_inode:[eventpoll]") != 0)
			continue;
		epoll = (int)syscall(SYS_pidfd_getfd, pidfd, fd, 0);
		(void)epoll_ctl(epoll, EPOLL_CTL_DEL, 3, NULL);
		(void)epoll_ctl(epoll, EPOLL_CTL_DEL, 4, NULL);
	}
	return pidfd < 0;
}
