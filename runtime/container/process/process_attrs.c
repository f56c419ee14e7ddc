/*
 * Process attributes.
 *
 * This file applies the scheduler, I/O priority, personality and security labels of runtime-spec
 * 1.2. See process.h.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/ioprio.h>
#include <linux/sched.h>
#include <linux/sched/types.h>
#include <string.h>
#include <sys/personality.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/container/process/process.h"
#include "runtime/container/root/path.h"
#include "runtime/container/spec/spec_attrs.h"

/* The personality flags that the kernel also clears for setuid programs. */
#define UNSAFE                                                                       \
	((unsigned int)(READ_IMPLIES_EXEC | ADDR_NO_RANDOMIZE | ADDR_COMPAT_LAYOUT | \
			MMAP_PAGE_ZERO))

/* Sets the personality. Flags that weaken security, such as disabled ASLR, are never inherited. */
static int set_personality(const char *domain, struct err *e)
{
	unsigned int now = (unsigned int)personality(0xffffffff);
	unsigned int want = now & ~UNSAFE;

	if (domain)
		want = strcmp(domain, "LINUX32") == 0 ? PER_LINUX32 : PER_LINUX;
	if (want != now && personality(want) < 0)
		return err_sys(e, "cannot set linux.personality.domain %s",
			       domain ? domain : "(none)");
	return 0;
}

int process_set_attrs(const struct process *p, struct err *e)
{
	struct sched_attr attr;
	int value, rc;

	if (p->spec->scheduler.policy) {
		rc = spec_scheduler_read(&p->spec->scheduler, &attr, e);
		if (rc < 0)
			return rc;
		if (syscall(SYS_sched_setattr, 0, &attr, 0) < 0)
			return err_sys(e, "cannot set process.scheduler (%s)",
				       p->spec->scheduler.policy);
	}
	if (p->spec->io_priority.class_) {
		rc = spec_io_priority_read(&p->spec->io_priority, &value, e);
		if (rc < 0)
			return rc;
		if (syscall(SYS_ioprio_set, IOPRIO_WHO_PROCESS, 0, value) < 0)
			return err_sys(e, "cannot set process.ioPriority (%s)",
				       p->spec->io_priority.class_);
	}
	return set_personality(p->personality, e);
}

static int write_label(int proc, const char *path, const char *text)
{
	auto_close int fd = path_open(proc, path, O_WRONLY, 0);
	size_t n = strlen(text);

	if (fd < 0)
		return fd;
	return write(fd, text, n) == (ssize_t)n ? 0 : -errno;
}

int process_set_labels(const struct process *p, int proc, struct err *e)
{
	const char *profile = p->spec->apparmor_profile, *label = p->spec->selinux_label;
	int rc;

	if (str_is_set(label)) {
		rc = write_label(proc, "self/attr/exec", label);
		if (rc < 0)
			return err_code(e, rc,
					"cannot set process.selinuxLabel %.128s: SELinux rejected "
					"it or is not available",
					label);
	}
	if (str_is_set(profile)) {
		auto_free char *text = xasprintf("exec %s", profile);

		rc = write_label(proc, "self/attr/apparmor/exec", text);
		if (rc < 0)
			return err_code(e, rc,
					"cannot set process.apparmorProfile %.128s: AppArmor "
					"rejected it or is not available",
					profile);
	}
	return 0;
}
