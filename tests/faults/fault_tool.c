/*
 * A ptrace() tool that lists the system calls of running processes, or makes one of them fail.
 *
 * usage: fault-tool [-s SITE -n OCCURRENCE [-k PID]] -x PROGRAM... PID...
 *
 * It attaches to all threads of the processes, prints "attached", and follows their children for as
 * long as they run one of the programs. A site is a line "CALL PROGRAM ERRNO WRITES STACK"; see
 * calls.h and stack.h. Without -s, the tool prints the site of every call. With -s, it makes that
 * occurrence of the site fail, or with -k kills a process before the call; it then prints
 * "injected" and exits. It also exits at the end of its input. The processes run on untraced.
 */
#include <dirent.h>
#include <elf.h>
#include <err.h>
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/user.h>
#include <sys/wait.h>
#include <uthash.h>

#include "base/file.h"
#include "base/mem.h"
#include "tests/faults/calls.h"
#include "tests/faults/stack.h"

#define PROGRAMS_MAX 16
#define SYSCALL_STOP (SIGTRAP | 0x80)
#define TRACE_OPTIONS                                                                             \
	(PTRACE_O_TRACESYSGOOD | PTRACE_O_TRACECLONE | PTRACE_O_TRACEFORK | PTRACE_O_TRACEVFORK | \
	 PTRACE_O_TRACEEXEC)

struct program {
	const char *name;
	struct stat st;
};

struct thread {
	pid_t tid, pid;
	const struct program *program;
	struct unwinder *unwinder; /* only in a main thread, from its first use */
	UT_hash_handle hh;
};

static struct program programs[PROGRAMS_MAX];
static size_t n_programs;
static struct thread *threads;
static struct {
	const char *site;
	long countdown;
	pid_t victim;
} fault;
/* Held while a stop is handled, so that the tool never exits between an injection and its report.
 */
static pthread_mutex_t busy = PTHREAD_MUTEX_INITIALIZER;

static const struct program *program_of(pid_t tid)
{
	auto_free char *path = xasprintf("/proc/%d/exe", tid);
	struct stat st;

	if (stat(path, &st) < 0)
		return NULL;
	for (size_t i = 0; i < n_programs; i++)
		if (programs[i].st.st_dev == st.st_dev && programs[i].st.st_ino == st.st_ino)
			return &programs[i];
	return NULL;
}

static pid_t process_of(pid_t tid)
{
	auto_free char *path = xasprintf("/proc/%d/status", tid);
	auto_buf status = BUF_INIT(1 << 16);
	const char *row =
		file_read_at(-1, path, &status) < 0 ? NULL : strstr(buf_text(&status), "\nTgid:");

	return row ? (pid_t)strtol(row + strlen("\nTgid:"), NULL, 10) : tid;
}

static struct thread *thread_get(pid_t tid)
{
	struct thread *t;

	HASH_FIND_INT(threads, &tid, t);
	if (t)
		return t;
	t = xmalloc(sizeof *t);
	*t = (struct thread){.tid = tid, .pid = process_of(tid), .program = program_of(tid)};
	HASH_ADD_INT(threads, tid, t);
	return t;
}

static void thread_forget(pid_t tid)
{
	struct thread *t;

	HASH_FIND_INT(threads, &tid, t);
	if (!t)
		return;
	HASH_DEL(threads, t);
	unwinder_free(t->unwinder);
	free(t);
}

/*
 * Makes the call that a thread is entering return -error without effect. The kernel runs close(-1)
 * in its place, because a seccomp filter might kill the thread for an invalid number.
 */
static bool call_fail(pid_t tid, int error)
{
	struct user_regs_struct saved, regs;
	struct iovec io = {&regs, sizeof regs};

	if (ptrace(PTRACE_GETREGSET, tid, NT_PRSTATUS, &io) < 0)
		return false;
	saved = regs;
#ifdef __x86_64__
	regs.orig_rax = SYS_close;
	regs.rdi = ~0ULL;
	saved.rax = (unsigned long long)-error;
#else
	(void)ptrace(PTRACE_SETREGSET, tid, NT_ARM_SYSTEM_CALL,
		     &(struct iovec){&(int){SYS_close}, sizeof(int)});
	regs.regs[0] = ~0ULL;
	saved.regs[0] = (unsigned long long)-error;
#endif
	if (ptrace(PTRACE_SETREGSET, tid, NT_PRSTATUS, &io) < 0 ||
	    ptrace(PTRACE_SYSCALL, tid, 0L, 0L) < 0 || waitpid(tid, NULL, __WALL) < 0)
		return false;
	io.iov_base = &saved;
	return ptrace(PTRACE_SETREGSET, tid, NT_PRSTATUS, &io) == 0;
}

/* Returns false if a site that begins with `prefix` is of no interest, which saves the unwinding.
 */
static bool site_may_match(const char *prefix)
{
	return !fault.site || strncmp(fault.site, prefix, strlen(prefix)) == 0;
}

/* Handles a system call stop. Returns true if the tool's work is done. */
static bool call_handle(const struct thread *t)
{
	struct __ptrace_syscall_info info = {0};
	char site[128 + STACK_TEXT_MAX];
	struct thread *process;
	struct failure failure;
	const char *name;
	int n;

	if (ptrace(PTRACE_GET_SYSCALL_INFO, t->tid, sizeof info, &info) < 0 ||
	    info.op != PTRACE_SYSCALL_INFO_ENTRY)
		return false;
	name = call_name(info.entry.nr);
	if (!name || !site_may_match(name))
		return false;
	failure = call_failure(t->tid, info.entry.nr, info.entry.args);
	n = snprintf(site, sizeof site, "%s %.64s %d %d ", name, t->program->name, failure.error,
		     failure.writes);
	if (!failure.error || !site_may_match(site))
		return false;
	process = thread_get(t->pid);
	if (!process->unwinder)
		process->unwinder = unwinder_new(t->pid, t->program->st.st_ino);
	unwinder_describe(process->unwinder, t->tid, site + n);
	if (!fault.site)
		puts(site);
	if (!fault.site || strcmp(site, fault.site) != 0 || --fault.countdown > 0)
		return false;
	if (fault.victim ? kill(fault.victim, SIGKILL) == 0 : call_fail(t->tid, failure.error))
		puts("injected");
	return true;
}

/*
 * Exits, upon which the kernel detaches from all threads. It would send SIGTRAP to a thread whose
 * system call stop is still unreported, but PTRACE_O_TRACESYSGOOD makes that number invalid.
 */
_Noreturn static void finish(void)
{
	_exit(fflush(stdout) == 0 ? 0 : 1);
}

static void stop_handle(pid_t tid, int status)
{
	int event = status >> 16;
	long signal = event || WSTOPSIG(status) == SYSCALL_STOP ? 0 : WSTOPSIG(status);
	const struct thread *t;

	if (!WIFSTOPPED(status) || event == PTRACE_EVENT_EXEC)
		thread_forget(tid);
	if (!WIFSTOPPED(status))
		return;
	t = thread_get(tid);
	if (!t->program) {
		(void)ptrace(PTRACE_DETACH, tid, 0L, signal);
		thread_forget(tid);
		return;
	}
	if (WSTOPSIG(status) == SYSCALL_STOP && call_handle(t))
		finish();
	(void)ptrace(PTRACE_SYSCALL, tid, 0L, signal);
}

static void process_attach(pid_t pid)
{
	auto_free char *path = xasprintf("/proc/%d/task", pid);
	DIR *dir = program_of(pid) ? opendir(path) : NULL;

	if (!dir)
		return;
	for (const struct dirent *d; (d = readdir(dir));) {
		pid_t tid = (pid_t)strtol(d->d_name, NULL, 10);

		if (tid <= 0)
			continue;
		/* The interrupt also succeeds for a new thread that was attached through its
		 * parent. */
		(void)ptrace(PTRACE_SEIZE, tid, 0L, (long)TRACE_OPTIONS);
		if (ptrace(PTRACE_INTERRUPT, tid, 0L, 0L) < 0 && program_of(tid))
			errx(1, "cannot attach to thread %d of process %d", tid, pid);
	}
	closedir(dir);
}

static void *input_watch(void *arg)
{
	while (getchar() != EOF)
		;
	pthread_mutex_lock(&busy);
	finish();
}

static void options_parse(int argc, char **argv)
{
	for (int option; (option = getopt(argc, argv, "s:n:k:x:")) != -1;) {
		if (option == 's') {
			fault.site = optarg;
		} else if (option == 'n') {
			fault.countdown = strtol(optarg, NULL, 10);
		} else if (option == 'k') {
			fault.victim = (pid_t)strtol(optarg, NULL, 10);
		} else if (option == 'x' && n_programs < PROGRAMS_MAX) {
			if (stat(optarg, &programs[n_programs].st) < 0)
				err(1, "cannot find the program %s", optarg);
			programs[n_programs++].name = basename(optarg);
		} else {
			errx(2, "usage: fault-tool [-s SITE -n OCCURRENCE [-k PID]] -x PROGRAM... "
				"PID...");
		}
	}
}

int main(int argc, char **argv)
{
	static char output[16 << 20]; /* nobody reads the list until the operation is over */
	pthread_t watcher;
	int status;

	options_parse(argc, argv);
	(void)setvbuf(stdout, output, _IOFBF, sizeof output);
	for (int i = optind; i < argc; i++)
		process_attach((pid_t)strtol(argv[i], NULL, 10));
	puts("attached");
	if (fflush(stdout) != 0 || pthread_create(&watcher, NULL, input_watch, NULL) != 0)
		errx(1, "cannot use the standard input and output");
	for (pid_t tid; (tid = waitpid(-1, &status, __WALL)) > 0;) {
		pthread_mutex_lock(&busy);
		stop_handle(tid, status);
		pthread_mutex_unlock(&busy);
	}
	finish();
}
