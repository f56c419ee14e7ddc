/*
 * Tests of what a confined program can and cannot do.
 */
#include "unit/test.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "runtime/container/seccomp/seccomp_confine.h"

#define DENIED(...) (syscall(__VA_ARGS__) == -1 && errno == EPERM)

/* Returns 0, or the number of the check that failed. `fd` is the open file `path`. */
static int confined_check(const char *path, int fd)
{
	const long anonymous = MAP_PRIVATE | MAP_ANONYMOUS;
	pid_t parent = getppid();
	struct stat st;
	char byte = 0;

	if (seccomp_confine(0, 10) < 0)
		return 1;
	if (!DENIED(SYS_openat, AT_FDCWD, path, O_RDONLY) ||
	    !DENIED(SYS_newfstatat, AT_FDCWD, path, &st, 0) ||
	    !DENIED(SYS_execve, path, NULL, NULL))
		return 2;
	if (!DENIED(SYS_read, fd, &byte, 1L) || !DENIED(SYS_write, fd, &byte, 1L) ||
	    !DENIED(SYS_mmap, NULL, 1L, PROT_READ, MAP_PRIVATE, fd, 0L))
		return 3;
	if (!DENIED(SYS_socket, AF_UNIX, SOCK_STREAM, 0) || !DENIED(SYS_tgkill, parent, parent, 0))
		return 4;
	if (!DENIED(SYS_mmap, NULL, 1L, PROT_EXEC, anonymous, -1, 0L))
		return 5;
	return DENIED(SYS_mmap, NULL, 1L, PROT_WRITE, anonymous, -1, 0L) ? 6 : 0;
}

static void files_sockets_and_other_processes_are_denied(void **state)
{
	char path[] = "/tmp/shoal-confine-XXXXXX";
	int fd = mkstemp(path), status = -1;
	pid_t pid;

	assert_true(fd > STDERR_FILENO);
	pid = fork();
	if (pid == 0)
		(void)syscall(SYS_exit_group, confined_check(path, fd));
	assert_int_equal(waitpid(pid, &status, 0), pid);
	close(fd);
	unlink(path);
	assert_int_equal(status, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(files_sockets_and_other_processes_are_denied)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
