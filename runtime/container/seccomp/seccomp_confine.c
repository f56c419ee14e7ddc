/*
 * Confining a program to its standard input and output. See seccomp_confine.h.
 */
#include "runtime/container/seccomp/seccomp_confine.h"

#include <errno.h>
#include <grp.h>
#include <linux/capability.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>

#include <seccomp.h>

#include "base/mem.h"

#define NOBODY 65534

/* A limit that is already lower stays. */
static int confine_limit(int resource, rlim_t value)
{
	struct rlimit limit;

	if (getrlimit((unsigned)resource, &limit) < 0)
		return -1;
	limit.rlim_cur = limit.rlim_max = MIN_OF(limit.rlim_max, value);
	return setrlimit((unsigned)resource, &limit);
}

static int confine_memory(size_t bytes)
{
	/* The input may hold secrets. Without the right to lock all of it, none is locked. */
	if (setrlimit(RLIMIT_MEMLOCK, &(struct rlimit){bytes, bytes}) == 0)
		(void)mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT);
	return confine_limit(RLIMIT_AS, bytes);
}

/* The IDs stay if the caller is not root, or if its user namespace maps no others. */
static int confine_user(void)
{
	struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {0};

	if ((setgroups(0, NULL) < 0 || setresgid(NOBODY, NOBODY, NOBODY) < 0 ||
	     setresuid(NOBODY, NOBODY, NOBODY) < 0) &&
	    errno != EPERM && errno != EINVAL)
		return -1;
	if (syscall(SYS_capset, &header, none) < 0)
		return -1;
	/* A change of user resets both settings. */
	return prctl(PR_SET_DUMPABLE, 0L, 0L, 0L, 0L) < 0
		       ? -1
		       : prctl(PR_SET_PDEATHSIG, (long)SIGKILL, 0L, 0L, 0L);
}

/* Other calls fail instead of killing, since libc makes optional ones, such as sysinfo() in
 * qsort(). */
static int confine_calls(void)
{
	const struct {
		int call;
		unsigned n;
		struct scmp_arg_cmp args[2];
	} rules[] = {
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

	for (size_t i = 0; rc == 0 && i < ARRAY_LEN(rules); i++)
		rc = seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, rules[i].call, rules[i].n,
					    rules[i].args);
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
	return confine_calls();
}
