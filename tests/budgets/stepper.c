/*
 * Counts the instructions and system calls of a shim and of its children, until they execute
 * another program.
 *
 * Valgrind cannot run a shim, because it knows neither clone3() nor the new mount API. So this
 * program attaches to a daemon with ptrace(), and single-steps every descendant that runs the
 * shim's binary. It prints "ready" once it is attached. On SIGTERM it prints "instruction OFFSET
 * COUNT" and "syscall NUMBER COUNT" lines, and exits. An offset is relative to the entry point.
 */
#include <dirent.h>
#include <err.h>
#include <sched.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ptrace.h>
#include <sys/stat.h>
#include <sys/user.h>
#include <sys/wait.h>
#include <unistd.h>

#define CODE_REACH (4L << 20) /* bytes on each side of the entry point */
#define SYSCALLS 1024
#define OPTIONS \
	(PTRACE_O_TRACECLONE | PTRACE_O_TRACEFORK | PTRACE_O_TRACEVFORK | PTRACE_O_TRACEEXEC)

static unsigned instructions[2 * CODE_REACH], syscalls[SYSCALLS];
static struct stat shim;
static unsigned long long entry;
static cpu_set_t cpu; /* a step is several times faster if both processes share one */
static volatile sig_atomic_t terminated;

/* The alarm interrupts a waitpid() that began just after the first signal. */
static void on_signal(int number)
{
	terminated = 1;
	alarm(1);
}

static bool runs_shim(pid_t pid)
{
	char path[64];
	struct stat st;

	(void)snprintf(path, sizeof path, "/proc/%d/exe", (int)pid);
	return stat(path, &st) == 0 && st.st_dev == shim.st_dev && st.st_ino == shim.st_ino;
}

static void threads_seize(const char *pid)
{
	char path[64];
	const struct dirent *thread;
	DIR *threads;

	(void)snprintf(path, sizeof path, "/proc/%s/task", pid);
	threads = opendir(path);
	if (!threads)
		err(1, "cannot read %s", path);
	while ((thread = readdir(threads)))
		if (thread->d_name[0] != '.' &&
		    ptrace(PTRACE_SEIZE, (pid_t)strtol(thread->d_name, NULL, 10), 0, OPTIONS) < 0)
			warn("cannot attach to thread %s", thread->d_name);
	closedir(threads);
}

/* Counts the next instruction, and the system call that the last one has made. */
static void step_count(pid_t pid)
{
	static unsigned long long previous;
	struct user_regs_struct r;

	if (ptrace(PTRACE_GETREGS, pid, 0, &r) < 0)
		return;
	if (r.orig_rax < SYSCALLS)
		syscalls[r.orig_rax]++;
	/* An instruction with the prefix `rep` stops once for each repetition. */
	if (r.rip != previous && r.rip - entry + CODE_REACH < 2 * CODE_REACH)
		instructions[r.rip - entry + CODE_REACH]++;
	previous = r.rip;
}

static void stop_handle(pid_t pid, int status)
{
	int event = status >> 16, number = event ? 0 : WSTOPSIG(status);
	struct user_regs_struct r;

	if (number == SIGTRAP) {
		step_count(pid);
		(void)ptrace(PTRACE_SINGLESTEP, pid, 0, 0);
	} else if (runs_shim(pid)) {
		if (event == PTRACE_EVENT_EXEC && ptrace(PTRACE_GETREGS, pid, 0, &r) == 0)
			entry = r.rip;
		(void)sched_setaffinity(pid, sizeof cpu, &cpu);
		(void)ptrace(PTRACE_SINGLESTEP, pid, 0, (long)number);
	} else {
		(void)ptrace(event == PTRACE_EVENT_EXEC ? PTRACE_DETACH : PTRACE_CONT, pid, 0,
			     (long)number);
	}
}

int main(int argc, char **argv)
{
	const struct sigaction action = {.sa_handler = on_signal};

	if (argc != 3)
		errx(2, "usage: stepper DAEMON-PID SHIM-PATH");
	if (stat(argv[2], &shim) < 0)
		err(1, "cannot stat %s", argv[2]);
	CPU_SET(sched_getcpu(), &cpu);
	(void)sched_setaffinity(0, sizeof cpu, &cpu);
	(void)sigaction(SIGTERM, &action, NULL);
	(void)sigaction(SIGALRM, &action, NULL);
	threads_seize(argv[1]);
	puts("ready");
	(void)fflush(stdout);
	while (!terminated) {
		int status;
		pid_t pid = waitpid(-1, &status, __WALL);

		if (pid < 0 && !terminated)
			err(1, "cannot wait for the daemon");
		if (pid > 0 && WIFSTOPPED(status))
			stop_handle(pid, status);
	}
	for (long i = 0; i < 2 * CODE_REACH; i++)
		if (instructions[i])
			printf("instruction %ld %u\n", i - CODE_REACH, instructions[i]);
	for (int i = 0; i < SYSCALLS; i++)
		if (syscalls[i])
			printf("syscall %d %u\n", i, syscalls[i]);
	return 0;
}
