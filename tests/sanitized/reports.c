/*
 * The sanitizers' options and reports in Shoal's programs.
 *
 * Many of these processes have an empty environment and no standard error, and some cannot open a
 * file. The options are therefore compiled in, and all output of a sanitizer is copied to a System
 * V shared memory segment, which tests/sanitizers.py creates and reads.
 */
#include <fcntl.h>
#include <glob.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/shm.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* tests/sanitizers.py has the same constants and layout. */
#define LOG_KEY 0x53686f61
#define LOG_BYTES (4 << 20)

struct report_log {
	_Atomic uint64_t length; /* includes what did not fit */
	char text[LOG_BYTES];
};

const char *__asan_default_options(void);
const char *__ubsan_default_options(void);
int __lsan_is_turned_off(void);
void __sanitizer_on_print(const char *text);

static struct report_log *report_log;

__attribute__((constructor)) static void report_log_attach(void)
{
	void *segment = shmat(shmget(LOG_KEY, sizeof *report_log, 0), NULL, 0);

	if ((intptr_t)segment != -1)
		report_log = segment;
}

/* Calls no function, since the sanitizer would intercept it in the middle of its report. */
void __sanitizer_on_print(const char *text)
{
	const volatile char *from = text;
	uint64_t length = 0, at;

	if (!report_log)
		return;
	while (from[length])
		length++;
	at = atomic_fetch_add(&report_log->length, length);
	for (uint64_t i = 0; i < length && at + i < LOG_BYTES; i++)
		report_log->text[at + i] = from[i];
}

const char *__asan_default_options(void)
{
	return "detect_stack_use_after_return=1"
	       ":handle_abort=1"            /* reports failed assertions too */
	       ":disable_coredump=0"        /* containers would inherit the lowered limit */
	       ":quarantine_size_mb=64"     /* dozens of daemons run at once */
	       ":verify_asan_link_order=0"; /* tests preload libraries */
}

const char *__ubsan_default_options(void)
{
	return "print_stacktrace=1";
}

/* Returns whether the beginning of a file contains `word`. */
static bool file_contains(const char *path, const char *word)
{
	char text[512] = "";
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n;

	if (fd < 0)
		return false;
	n = read(fd, text, sizeof text - 1);
	close(fd);
	return n > 0 && strstr(text, word);
}

static bool thread_waits_for_fuse(void)
{
	bool waits = false;
	glob_t threads;

	if (glob("/proc/self/task/*/wchan", 0, NULL, &threads) != 0)
		return false;
	for (char **path = threads.gl_pathv; *path && !waits; path++)
		waits = file_contains(*path, "request_wait_answer") ||
			file_contains(*path, "fuse_");
	globfree(&threads);
	return waits;
}

/* A rootless runtime cannot undo its setns() into a container's PID namespace. */
static bool forks_into_other_namespace(void)
{
	struct stat own, children;

	return stat("/proc/self/ns/pid", &own) == 0 &&
	       stat("/proc/self/ns/pid_for_children", &children) == 0 &&
	       own.st_ino != children.st_ino;
}

/*
 * LeakSanitizer stops all threads with ptrace(). That fails under strace, and never finishes while
 * a thread waits for one of the tests' dead file systems, or if the tracer cannot see its parent.
 */
int __lsan_is_turned_off(void)
{
	return !file_contains("/proc/self/status", "TracerPid:\t0\n") || thread_waits_for_fuse() ||
	       forks_into_other_namespace();
}

/*
 * AddressSanitizer queries the signal stack before each call that does not return, and aborts if a
 * seccomp filter denies that.
 */
int sigaltstack(const stack_t *stack, stack_t *old)
{
	int rc = (int)syscall(SYS_sigaltstack, stack, old);

	if (rc == 0 || stack || !old)
		return rc;
	*old = (stack_t){.ss_flags = SS_DISABLE};
	return 0;
}

/* The sanitizers' mlock() and munlock() do nothing, but tests check where secrets are kept. */
int mlock(const void *address, size_t size)
{
	return (int)syscall(SYS_mlock, address, size);
}

int munlock(const void *address, size_t size)
{
	return (int)syscall(SYS_munlock, address, size);
}
