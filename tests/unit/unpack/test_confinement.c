/*
 * What a task of shoal-unpack can and cannot do.
 */
#include "unit/unpack/fixture.h"

#include <linux/capability.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/ptrace.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>

#include "base/fs/resolve.h"
#include "base/spawn.h"

#define EXPECT(condition)                                                                         \
	do {                                                                                      \
		if (!(condition))                                                                 \
			return err_set(why, -EINVAL, "%s is false; errno %d", #condition, errno); \
	} while (0)
#define FAILS(call, code) EXPECT((long)(call) == -1 && errno == (code))
#define DENIED(call) FAILS(call, ENOSYS)

struct params {
	int probe;
	pid_t test;
	char outside[64];
};

static int probe_paths(const struct unpack_io *io, const struct params *p, struct err *why)
{
	const char *const paths[] = {p->outside,  "../outside", "/../outside", "link",
				     "../status", "../root",    "/proc",       "/tmp"};
	struct stat st;

	EXPECT(symlinkat(p->outside, io->root, "link") == 0);
	for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
		auto_free char *indirect = xasprintf("%d/%s", io->root, paths[i]);

		FAILS(fstatat(io->root, paths[i], &st, 0), ENOENT);
		FAILS(fstatat(AT_FDCWD, paths[i], &st, 0), ENOENT);
		FAILS(fstatat(AT_FDCWD, indirect, &st, 0), ENOENT);
	}
	for (int fd = 0; fd < LIMIT_UNPACK_FILES; fd++)
		if (fd != io->root && !(SANITIZED && fd == STDERR_FILENO) && fstat(fd, &st) == 0)
			EXPECT(fd == UNPACK_FD_SOCKET || S_ISFIFO(st.st_mode));
	DENIED(chroot("."));
	DENIED(fchdir(io->root));
	return unlinkat(io->root, "link", 0);
}

static int probe_devices(const struct unpack_io *io, const struct params *p, struct err *why)
{
	const struct open_how readable = {.flags = O_RDONLY};
	void *page = (void *)((uintptr_t)resolve_permitted & -(uintptr_t)getpagesize());
	auto_free char *again = NULL;

	EXPECT(mknodat(io->root, "null", S_IFCHR | 0666, makedev(1, 3)) == 0);
	DENIED(openat(io->root, "null", O_RDONLY));
	DENIED(openat(io->root, "null", O_WRONLY | O_CREAT, 0600));
	FAILS(openat(io->root, "null", O_WRONLY | O_CREAT | O_EXCL, 0600), EEXIST);
	FAILS(openat(io->root, "null", O_RDWR | O_DIRECTORY), ENOTDIR);
	DENIED(resolve_open(io->root, "null", &readable));
	for (size_t i = 0; i < ARRAY_LEN(resolve_permitted); i++)
		FAILS(lseek(resolve_open(io->root, "null", &resolve_permitted[i]), 0, SEEK_SET),
		      EBADF);
	again = xasprintf("%d", openat(io->root, "null", O_PATH));
	DENIED(openat(AT_FDCWD, again, O_WRONLY));
	FAILS(syscall(SYS_getrandom, resolve_permitted, 1, 0), EFAULT);
	DENIED(mprotect(page, 1, PROT_READ | PROT_WRITE));
	if (!SANITIZED) {
		DENIED(munmap(page, 1));
		DENIED(mmap(page, 1, PROT_READ | PROT_WRITE,
			    MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED, -1, 0));
		DENIED(mmap(NULL, 1, PROT_EXEC, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0));
	}
	return unlinkat(io->root, "null", 0);
}

static int probe_processes(const struct unpack_io *io, const struct params *p, struct err *why)
{
	DENIED(kill(p->test, 0));
	DENIED(syscall(SYS_tgkill, p->test, p->test, 0));
	DENIED(syscall(SYS_pidfd_open, p->test, 0));
	DENIED(fcntl(UNPACK_FD_SOCKET, F_SETOWN, p->test));
	DENIED(syscall(SYS_ptrace, PTRACE_PEEKDATA, p->test, NULL, NULL));
	DENIED(syscall(SYS_process_vm_readv, p->test, NULL, 0, NULL, 0, 0));
	DENIED(syscall(SYS_clone3, NULL, 0));
	DENIED(syscall(SYS_execve, "", NULL, NULL));
	DENIED(syscall(SYS_unshare, 0));
	DENIED(syscall(SYS_mount_setattr, -1, "", 0, NULL, 0));
	DENIED(socket(AF_UNIX, SOCK_STREAM, 0));
	EXPECT(!getenv("SECRET"));
	return 0;
}

static int probe_no_files(const struct unpack_io *io, const struct params *p, struct err *why)
{
	DENIED(openat(AT_FDCWD, p->outside, O_PATH));
	DENIED(unlinkat(AT_FDCWD, p->outside, 0));
	return 0;
}

static int probe_limits(const struct unpack_io *io, const struct params *p, struct err *why)
{
	/* Without volatile, the compiler may remove the allocations. */
	void *volatile half = malloc(LIMIT_UNPACK_MEMORY / 2);
	void *volatile whole = SANITIZED ? NULL : malloc(LIMIT_UNPACK_MEMORY);
	bool limited = half && !whole;

	free(half);
	free(whole);
	EXPECT(limited);
	for (int i = 0; i < LIMIT_UNPACK_FILES; i++)
		(void)openat(io->root, ".", O_PATH);
	FAILS(openat(io->root, ".", O_PATH), EMFILE);
	return 0;
}

static int probe_trusted(const struct unpack_io *io, const struct params *p, struct err *why)
{
	return fsetxattr(openat(io->root, ".", O_DIRECTORY), "trusted.a", "y", 1, 0) < 0 ? -errno
											 : 0;
}

/* Keeps the first job's directory, and writes to it in each job. */
static int probe_kept_dir(const struct unpack_io *io, const struct params *p, struct err *why)
{
	static int kept;

	if (!kept)
		kept = openat(io->root, ".", O_DIRECTORY);
	return fchmod(kept, 0700) < 0 ? -errno : 0;
}

static int probe_kept_file(const struct unpack_io *io, const struct params *p, struct err *why)
{
	EXPECT(openat(io->root, "file", O_WRONLY | O_CREAT | O_EXCL, 0600) >= 0);
	return 0;
}

static int probe_survival(const struct unpack_io *io, const struct params *p, struct err *why)
{
	for (long fd = 1; fd < LIMIT_UNPACK_FILES; fd++) {
		(void)fcntl((int)fd, F_SETFL, 0);
		(void)syscall(SYS_close, fd);
		(void)syscall(SYS_close, fd | 1L << 32); /* the kernel ignores the upper half */
	}
	unpack_serve_send((struct unpack_header){.type = UNPACK_DONE});
	spin();
}

typedef int probe_cb(const struct unpack_io *io, const struct params *p, struct err *why);
static probe_cb *const probes[] = {probe_paths,    probe_devices,   probe_processes,
				   probe_no_files, probe_limits,    probe_trusted,
				   probe_kept_dir, probe_kept_file, probe_survival};

static int probe_run(const struct unpack_io *io, struct err *why)
{
	const struct params *p = io->params;

	return probes[p->probe](io, p, why);
}

static const struct unpack_task no_files = {"no-files", UNPACK_NO_FILES, probe_run};
static const struct unpack_task chrooted = {"chrooted", UNPACK_CHROOT, probe_run};
static const struct unpack_task admin = {"admin", UNPACK_CHROOT_ALL_XATTRS, probe_run};
static const struct unpack_task mounted = {"mounted", UNPACK_MOUNT, probe_run};
static const struct unpack_task *const tasks[] = {&no_files, &chrooted, &admin, &mounted, NULL};

static int run(const struct unpack_task *task, probe_cb *probe, struct unpack_process *process)
{
	struct params p = {.test = getpid()};

	while (probes[p.probe] != probe)
		p.probe++;
	(void)snprintf(p.outside, sizeof p.outside, "%s/outside", scratch);
	return unpack_run(&(struct unpack_job){.task = task,
					       .root = root,
					       .params = &p,
					       .params_size = sizeof p,
					       .process = process},
			  &e);
}

static void run_with_files(probe_cb *probe)
{
	assert_ok(run(&chrooted, probe, NULL), &e);
	assert_ok(run(&admin, probe, NULL), &e);
	assert_ok(run(&mounted, probe, NULL), &e);
}

static void no_path_or_descriptor_leads_out_of_the_root(void **state)
{
	run_with_files(probe_paths);
	assert_ok(run(&no_files, probe_no_files, NULL), &e);
}

static void a_device_can_be_created_but_not_opened(void **state)
{
	run_with_files(probe_devices);
}

static void other_processes_and_the_network_are_out_of_reach(void **state)
{
	assert_int_equal(setenv("SECRET", "1", 1), 0);
	run_with_files(probe_processes);
	assert_ok(run(&no_files, probe_processes, NULL), &e);
}

static void memory_and_descriptors_are_limited(void **state)
{
	run_with_files(probe_limits);
}

static void trusted_attributes_need_their_own_access(void **state)
{
	assert_int_equal(run(&mounted, probe_trusted, NULL), -EPERM);
	assert_int_equal(run(&chrooted, probe_trusted, NULL), -EPERM);
	assert_ok(run(&admin, probe_trusted, NULL), &e);
}

static void a_kept_process_cannot_change_a_finished_directory(void **state)
{
	CLEANUP(unpack_process_done) struct unpack_process process = {0};

	assert_ok(run(&mounted, probe_kept_dir, &process), &e);
	assert_int_equal(run(&mounted, probe_kept_dir, &process), -EROFS);
	assert_int_equal(process.pid, 0);
	assert_ok(run(&mounted, probe_kept_file, &process), &e);
	assert_int_equal(process.pid, 0);
}

static void a_busy_process_dies_when_the_daemons_descriptors_close(void **state)
{
	CLEANUP(unpack_process_done) struct unpack_process process = {0};

	assert_ok(run(&mounted, probe_survival, &process), &e);
	close(process.socket);
	close(process.parent_pipe);
	assert_int_equal(spawn_wait(process.pid, 30000), SIGKILL);
	process.pid = 0;
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		CASE(no_path_or_descriptor_leads_out_of_the_root),
		CASE(a_device_can_be_created_but_not_opened),
		CASE(other_processes_and_the_network_are_out_of_reach),
		CASE(memory_and_descriptors_are_limited),
		CASE(trusted_attributes_need_their_own_access),
		CASE(a_kept_process_cannot_change_a_finished_directory),
		CASE(a_busy_process_dies_when_the_daemons_descriptors_close),
	};

	if (argc > 1)
		unpack_main(argc, argv, tasks, NULL);
	return is_privileged() ? RUN_TESTS(tests) : SKIP_TESTS(tests, NEEDS_PRIVILEGES);
}
