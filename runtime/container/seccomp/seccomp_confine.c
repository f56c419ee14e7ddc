/*
 * Confining shoal-compose and shoal-unpack. See seccomp_confine.h.
 */
#include "runtime/container/seccomp/seccomp_confine.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/capability.h>
#include <malloc.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>

#include <seccomp.h>

#include "base/file.h"
#include "base/fs/resolve.h"
#include "base/limits/unpack.h"
#include "base/mem.h"
#include "runtime/container/userns.h"

#define NOBODY 65534
#define FILE_CAPABILITIES                                                                 \
	(1u << CAP_CHOWN | 1u << CAP_DAC_OVERRIDE | 1u << CAP_FOWNER | 1u << CAP_FSETID | \
	 1u << CAP_MKNOD | 1u << CAP_SETFCAP)
#define HEAP_KEPT (16 << 20) /* free bytes that are not returned to the kernel between blobs */

/* A sanitizer reserves terabytes, manages memory itself, and reports to standard error. */
void sanitizer_present(void) __asm__("__sanitizer_print_stack_trace") __attribute__((weak));

struct rule {
	int call;
	unsigned n;
	struct scmp_arg_cmp args[2];
};

static int rules_allow(scmp_filter_ctx filter, const struct rule *rules, size_t n)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < n; i++)
		rc = seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, rules[i].call, rules[i].n,
					    rules[i].args);
	return rc;
}

/* A limit that is already lower stays. */
static int confine_limit(int resource, rlim_t value)
{
	struct rlimit limit;

	if (getrlimit((unsigned)resource, &limit) < 0)
		return -1;
	limit.rlim_cur = limit.rlim_max = MIN_OF(limit.rlim_max, value);
	return setrlimit((unsigned)resource, &limit);
}

/* Drops all capabilities except `kept`, and forbids core dumps and unprivileged tracers. */
static int confine_capabilities(uint32_t kept)
{
	struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct old[_LINUX_CAPABILITY_U32S_3] = {0};
	struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {0};

	if (syscall(SYS_capget, &header, old) < 0)
		return -1;
	sets[0].effective = sets[0].permitted = old[0].permitted & kept;
	return syscall(SYS_capset, &header, sets) < 0 ? -1 : prctl(PR_SET_DUMPABLE, 0L, 0L, 0L, 0L);
}

/* The IDs stay if the caller is not root, or if its user namespace maps no others. */
static int confine_user(void)
{
	if ((setgroups(0, NULL) < 0 || setresgid(NOBODY, NOBODY, NOBODY) < 0 ||
	     setresuid(NOBODY, NOBODY, NOBODY) < 0) &&
	    errno != EPERM && errno != EINVAL)
		return -1;
	return confine_capabilities(0);
}

/* ---- shoal-compose ---- */

static int confine_memory(size_t bytes)
{
	/* The input may hold secrets. Without the right to lock all of it, none is locked. */
	if (setrlimit(RLIMIT_MEMLOCK, &(struct rlimit){bytes, bytes}) == 0)
		(void)mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT);
	return confine_limit(RLIMIT_AS, bytes);
}

/* Other calls fail instead of killing, since libc makes optional ones, such as sysinfo() in
 * qsort(). */
static int confine_calls(void)
{
	const struct rule rules[] = {
		{SCMP_SYS(read), 1, {{0, SCMP_CMP_EQ, STDIN_FILENO, 0}}},
		{SCMP_SYS(write), 1, {{0, SCMP_CMP_EQ, STDOUT_FILENO, 0}}},
		{SCMP_SYS(mmap),
		 2,
		 {{2, SCMP_CMP_MASKED_EQ, PROT_EXEC, 0},
		  {3, SCMP_CMP_MASKED_EQ, MAP_ANONYMOUS | MAP_SHARED, MAP_ANONYMOUS}}},
		{.call = SCMP_SYS(mremap)},
		{.call = SCMP_SYS(munmap)},
		{.call = SCMP_SYS(brk)},
		{.call = SCMP_SYS(exit_group)},
		/* These serve abort(). */
		{.call = SCMP_SYS(getpid)},
		{.call = SCMP_SYS(gettid)},
		{SCMP_SYS(tgkill), 1, {{0, SCMP_CMP_EQ, (scmp_datum_t)getpid(), 0}}},
	};
	scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ERRNO(EPERM));
	/* pthread_once() wakes its waiters, and aborts if that fails. This reports that there are
	 * none. */
	int rc = filter ? seccomp_rule_add(filter, SCMP_ACT_ERRNO(0), SCMP_SYS(futex), 0) : -ENOMEM;

	if (rc == 0)
		rc = rules_allow(filter, rules, ARRAY_LEN(rules));
	if (rc == 0)
		rc = seccomp_load(filter);
	seccomp_release(filter);
	return rc;
}

int seccomp_confine(size_t memory_bytes, unsigned cpu_seconds)
{
	if (confine_limit(RLIMIT_CORE, 0) < 0 || confine_limit(RLIMIT_CPU, cpu_seconds) < 0 ||
	    (memory_bytes && confine_memory(memory_bytes) < 0) || confine_user() < 0)
		return -errno;
	/* The change of user has reset this signal. */
	return prctl(PR_SET_PDEATHSIG, (long)SIGKILL, 0L, 0L, 0L) < 0 ? -errno : confine_calls();
}

/* ---- shoal-unpack ---- */

/* No rule opens an existing file other than a directory, so device nodes are useless. */
static int unpacker_allow_files(scmp_filter_ctx filter, int parent_pipe)
{
	const struct rule rules[] = {
		{SCMP_SYS(openat), 1, {{2, SCMP_CMP_MASKED_EQ, O_PATH, O_PATH}}},
		/* This includes O_TMPFILE. */
		{SCMP_SYS(openat), 1, {{2, SCMP_CMP_MASKED_EQ, O_DIRECTORY, O_DIRECTORY}}},
		{SCMP_SYS(openat),
		 1,
		 {{2, SCMP_CMP_MASKED_EQ, O_CREAT | O_EXCL, O_CREAT | O_EXCL}}},
		{SCMP_SYS(close), 1, {{0, SCMP_CMP_LT, (scmp_datum_t)parent_pipe, 0}}},
		/* Other commands could send signals. */
		{SCMP_SYS(fcntl), 1, {{1, SCMP_CMP_EQ, F_DUPFD_CLOEXEC, 0}}},
		{SCMP_SYS(fcntl), 1, {{1, SCMP_CMP_EQ, F_SETFD, 0}}},
		{SCMP_SYS(fcntl), 1, {{1, SCMP_CMP_EQ, F_GETFL, 0}}},
		{.call = SCMP_SYS(lseek)},
		{.call = SCMP_SYS(ftruncate)},
		{.call = SCMP_SYS(sync_file_range)},
		{.call = SCMP_SYS(fstat)},
		{.call = SCMP_SYS(newfstatat)},
		{.call = SCMP_SYS(statx)},
		{.call = SCMP_SYS(fstatfs)},
		{.call = SCMP_SYS(getdents64)},
		{.call = SCMP_SYS(readlinkat)},
		{.call = SCMP_SYS(mkdirat)},
		{.call = SCMP_SYS(mknodat)},
		{.call = SCMP_SYS(symlinkat)},
		{.call = SCMP_SYS(linkat)},
		{.call = SCMP_SYS(renameat)},
		{.call = SCMP_SYS(unlinkat)},
		{.call = SCMP_SYS(fchown)},
		{.call = SCMP_SYS(fchownat)},
		{.call = SCMP_SYS(fchmod)},
		{.call = SCMP_SYS(fchmodat)},
		{.call = SCMP_SYS(utimensat)},
		{.call = SCMP_SYS(fsetxattr)},
		{.call = SCMP_SYS(lsetxattr)},
		{.call = SCMP_SYS(fremovexattr)},
		{.call = SCMP_SYS(lremovexattr)},
		{.call = SCMP_SYS(getrandom)},
	};
	int rc = rules_allow(filter, rules, ARRAY_LEN(rules));

	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(resolve_permitted); i++) {
		if (!(resolve_permitted[i].flags & (O_PATH | O_DIRECTORY)))
			return -EINVAL;
		rc = seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(openat2), 1,
				      SCMP_A2(SCMP_CMP_EQ, (uintptr_t)&resolve_permitted[i], 0));
	}
	return rc;
}

/*
 * No rule changes or replaces a mapping, so `resolve_permitted` stays constant and no code can be
 * added. Other calls fail with ENOSYS, for which libc has fallbacks and which no caller tolerates.
 */
static int unpacker_calls(bool files, int parent_pipe)
{
	const struct rule rules[] = {
		{.call = SCMP_SYS(recvmsg)},
		{.call = SCMP_SYS(write)},
		{.call = SCMP_SYS(brk)},
		{.call = SCMP_SYS(exit_group)},
		{SCMP_SYS(mmap),
		 2,
		 {{2, SCMP_CMP_EQ, PROT_READ | PROT_WRITE, 0},
		  {3, SCMP_CMP_EQ, MAP_PRIVATE | MAP_ANONYMOUS, 0}}},
		/* These serve abort(). */
		{.call = SCMP_SYS(getpid)},
		{.call = SCMP_SYS(gettid)},
		{.call = SCMP_SYS(rt_sigprocmask)},
		{SCMP_SYS(tgkill), 1, {{0, SCMP_CMP_EQ, (scmp_datum_t)getpid(), 0}}},
	};
	const struct rule sanitizer[] = {
		{.call = SCMP_SYS(mmap)},
		{.call = SCMP_SYS(munmap)},
		{.call = SCMP_SYS(madvise)},
		{.call = SCMP_SYS(sigaltstack)},
	};
	scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ERRNO(ENOSYS));
	int rc = filter ? rules_allow(filter, rules, ARRAY_LEN(rules)) : -ENOMEM;

	if (rc == 0) /* as in confine_calls() */
		rc = seccomp_rule_add(filter, SCMP_ACT_ERRNO(0), SCMP_SYS(futex), 0);
	if (rc == 0 && files)
		rc = unpacker_allow_files(filter, parent_pipe);
	if (rc == 0 && sanitizer_present)
		rc = rules_allow(filter, sanitizer, ARRAY_LEN(sanitizer));
	/* Before Linux 5.16 a filter turns on a slow mitigation, which is not needed here. */
	if (rc == 0)
		rc = seccomp_attr_set(filter, SCMP_FLTATR_CTL_SSB, 1);
	if (rc == 0)
		rc = seccomp_load(filter);
	seccomp_release(filter);
	return rc;
}

static int unpacker_limits(void)
{
	auto_close int score = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);

	(void)file_write_fd(score, "0", 1); /* it does not share the daemon's protection */
	(void)mallopt(M_MMAP_MAX, 0);       /* munmap() will be denied */
	(void)mallopt(M_TRIM_THRESHOLD, HEAP_KEPT);
	if (confine_limit(RLIMIT_CORE, 0) < 0 ||
	    confine_limit(RLIMIT_NOFILE, LIMIT_UNPACK_FILES) < 0)
		return -1;
	return sanitizer_present ? 0 : confine_limit(RLIMIT_AS, LIMIT_UNPACK_MEMORY);
}

/*
 * Closes the other descriptors, and returns the pipe's new number or -1. That is the highest, which
 * the filter does not let the process close. PR_SET_PDEATHSIG would follow one of the daemon's
 * threads, and a stream can outlive the thread that began it.
 */
static int unpacker_descriptors(const struct confine_unpacker *c)
{
	const int last = MAX_OF(c->root, STDERR_FILENO), top = getdtablesize() - 1;

	for (int fd = STDERR_FILENO + 1; fd < last; fd++)
		close(fd);
	if (close_range((unsigned)last + 1, ~0U, 0) < 0 || dup2(c->parent_pipe, top) < 0 ||
	    fcntl(top, F_SETOWN, getpid()) < 0 || fcntl(top, F_SETSIG, SIGKILL) < 0 ||
	    fcntl(top, F_SETFL, O_ASYNC) < 0)
		return -1;
	return sanitizer_present || dup2(top, STDERR_FILENO) >= 0 ? top : -1;
}

/*
 * With files, the working directory is a detached mount of the process's own descriptors, from
 * which ".." does not lead to the rest of /proc.
 */
static int unpacker_root(const struct confine_unpacker *c)
{
	auto_close int fds = -1;

	if (!c->files)
		return chdir("/proc/self/fdinfo") < 0 ? -1 : chroot(".");
	fds = open_tree(AT_FDCWD, resolve_fd_dir, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
	if (fds < 0 || fchdir(c->root < 0 ? fds : c->root) < 0 || chroot(".") < 0)
		return -1;
	resolve_fd_dir = ".";
	return fchdir(fds);
}

int seccomp_confine_unpacker(const struct confine_unpacker *c, struct err *e)
{
	const uint32_t kept = FILE_CAPABILITIES | (c->all_xattrs ? 1u << CAP_SYS_ADMIN : 0);
	int parent_pipe, rc;

	if (unpacker_limits() < 0)
		return err_sys(e, "cannot set its resource limits");
	parent_pipe = unpacker_descriptors(c);
	if (parent_pipe < 0)
		return err_sys(e, "cannot set up its descriptors");
	if (unpacker_root(c) < 0)
		return err_sys(e, "cannot change its root directory");
	rc = c->uid || c->gid ? userns_set_fs_ids(c->uid, c->gid, e) : 0;
	if (rc < 0)
		return rc;
	if ((c->files ? confine_capabilities(kept) : confine_user()) < 0)
		return err_sys(e, "cannot drop its privileges");
	rc = unpacker_calls(c->files, parent_pipe);
	return rc < 0 ? err_code(e, rc, "cannot load its seccomp filter") : 0;
}
