/*
 * A library that makes an unmodified shoald do the same work in every run, and counts that work.
 *
 * hostlib.py preloads it. The clock stands still, random numbers repeat, and the event loop waits
 * for each job of the thread pool. When the loop is idle, it reads commands from the FIFO
 * $LOCKSTEP_COMMANDS.
 *
 * Threads take turns. Before a thread looks at its input, it requests a turn through the FIFO
 * $LOCKSTEP_TURNS, and hostlib.py grants that when all other threads of all hosts are blocked. So
 * input always arrives in the same pieces and in the same order, whatever the scheduler does.
 *
 * Valgrind does not know the newer system calls, and turns vfork() into fork(). Those calls run on
 * the real CPU, so the daemon gets the kernel's own answers, also when it checks the kernel.
 */
#include <asm/prctl.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <linux/netlink.h>
#include <malloc.h>
#include <poll.h>
#include <pthread.h>
#include <raft.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/mount.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>
#include <uv.h>

#include <valgrind/callgrind.h>

#include "base/clock.h"
#include "base/mem.h"

/* Deadlines that the kernel checks are derived from this clock, so it is ahead of any uptime. */
#define MONOTONIC_START_S 1000000000LL
#define SYSCALL_ARGUMENTS 6

/* Writes a profile with this library's counters. Any other command advances the clock, in ms. */
#define COMMAND_DUMP 0

/* Evaluates to the definition of a function that this library hides. */
#define NEXT(name)                                                                  \
	({                                                                          \
		static __typeof__(name) *next;                                      \
		next ? next : (next = (__typeof__(name) *)dlsym(RTLD_NEXT, #name)); \
	})

/* Valgrind runs one thread at a time, so these need no lock. */
static struct counts {
	long allocations, syncs, raft_bytes;
	long syscalls; /* the correction of callgrind's count */
} counts;

static int commands = -1, turns = -1;
static int64_t wall_ns, elapsed_ns;
static uint64_t seed, random_state;
static long (*libc_syscall)(long, ...);
static int (*libc_clone)(int (*)(void *), void *, int, void *, ...);

int clone_plain(int (*run)(void *), void *stack, int flags, void *arg, ...) __asm__("__clone");

/* Valgrind's launcher gets the library too, and must pass it on. The daemon's children do not. */
__attribute__((constructor)) static void lockstep_open(int argc, char **argv)
{
	const char *fifo = getenv("LOCKSTEP_COMMANDS"), *wall_s = getenv("LOCKSTEP_TIME");
	const char *turns_fifo = getenv("LOCKSTEP_TURNS");

	libc_syscall = NEXT(syscall);
	libc_clone = dlsym(RTLD_NEXT, "__clone");
	if (!fifo || !turns_fifo || !wall_s || strcmp(basename(argv[0]), "shoald") != 0)
		return;
	commands = open(fifo, O_RDWR | O_CLOEXEC);
	turns = open(turns_fifo, O_RDWR | O_CLOEXEC);
	wall_ns = strtoll(wall_s, NULL, 10) * NS_PER_SEC;
	for (const char *c = fifo; *c; c++) /* Each daemon has its own FIFO, and so its own IDs. */
		seed = seed * 31 + (unsigned char)*c;
	random_state = seed;
	json_object_seed(1);
	(void)unsetenv("LD_PRELOAD");
}

/* ---- System calls that Valgrind lacks ---- */

struct native {
	long (*run)(long number, const long *arguments);
	long number;
	const long *arguments;
};

/* Outside of the emulation the thread pointer is not set, and libc needs it for errno. */
__attribute__((no_stack_protector)) static long native_enter(long thread, const struct native *n,
							     pthread_t self)
{
	(void)libc_syscall(SYS_arch_prctl, ARCH_SET_FS, self);
	return n->run(n->number, n->arguments);
}

/* No other thread runs meanwhile, so the call must not wait for one. */
static long native_run(const struct native *n)
{
	if (!RUNNING_ON_VALGRIND)
		return n->run(n->number, n->arguments);
	counts.syscalls++;
	return (long)VALGRIND_NON_SIMD_CALL2(native_enter, n, pthread_self());
}

static long syscall_run(long number, const long *a)
{
	return libc_syscall(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

long syscall(long number, ...)
{
	long a[SYSCALL_ARGUMENTS];
	va_list list;

	va_start(list, number);
	for (int i = 0; i < SYSCALL_ARGUMENTS; i++)
		a[i] = va_arg(list, long);
	va_end(list);
	if (!libc_syscall) /* another library's constructor has run first */
		libc_syscall = NEXT(syscall);
	counts.syncs += number == SYS_io_submit; /* Raft's segments are opened with O_DSYNC */
	if (number >= SYS_pidfd_send_signal || number == SYS_setns || number == SYS_bpf)
		return native_run(&(struct native){syscall_run, number, a});
	return syscall_run(number, a);
}

#define BY_SYSCALL(name, parameters, ...)                     \
	int name parameters                                   \
	{                                                     \
		return (int)syscall(SYS_##name, __VA_ARGS__); \
	}

BY_SYSCALL(close_range, (unsigned a, unsigned b, int c), a, b, c)
BY_SYSCALL(fsconfig, (int a, unsigned b, const char *c, const void *d, int e), a, b, c, d, e)
BY_SYSCALL(fsmount, (int a, unsigned b, unsigned c), a, b, c)
BY_SYSCALL(fsopen, (const char *a, unsigned b), a, b)
BY_SYSCALL(fspick, (int a, const char *b, unsigned c), a, b, c)
BY_SYSCALL(mount_setattr, (int a, const char *b, unsigned c, struct mount_attr *d, size_t e), a, b,
	   c, d, e)
BY_SYSCALL(move_mount, (int a, const char *b, int c, const char *d, unsigned e), a, b, c, d, e)
BY_SYSCALL(open_tree, (int a, const char *b, unsigned c), a, b, c)
BY_SYSCALL(setns, (int a, int b), a, b)

static long clone_run(long flags, const long *a)
{
	return libc_clone((int (*)(void *))a[0], (void *)a[1], (int)flags, (void *)a[2], a[3], a[4],
			  a[5]);
}

/* Only base/spawn.c calls this, with all arguments. */
int clone_plain(int (*run)(void *), void *stack, int flags, void *arg, ...)
{
	long a[SYSCALL_ARGUMENTS] = {(long)run, (long)stack, (long)arg};
	va_list list;

	va_start(list, arg);
	for (int i = 3; i < SYSCALL_ARGUMENTS; i++)
		a[i] = va_arg(list, long);
	va_end(list);
	return (int)native_run(&(struct native){clone_run, flags, a});
}

/* ---- Time and randomness ---- */

/* Each reading of the wall clock is later than the last, so that timestamps order events. */
int clock_gettime(clockid_t id, struct timespec *ret)
{
	int64_t ns = elapsed_ns;

	if (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE)
		ns += wall_ns += 10;
	else
		ns += MONOTONIC_START_S * NS_PER_SEC;
	*ret = (struct timespec){ns / NS_PER_SEC, ns % NS_PER_SEC};
	return 0;
}

int gettimeofday(struct timeval *ret, void *zone)
{
	struct timespec now;

	(void)clock_gettime(CLOCK_REALTIME, &now);
	TIMESPEC_TO_TIMEVAL(ret, &now);
	return 0;
}

time_t time(time_t *ret)
{
	time_t now = (wall_ns + elapsed_ns) / NS_PER_SEC;

	return ret ? *ret = now : now;
}

/* The daemon trims its heap at a moment that depends on its CPU time. Without any it never does. */
int getrusage(__rusage_who_t who, struct rusage *ret)
{
	*ret = (struct rusage){0};
	counts.syscalls++;
	return 0;
}

/* The generator is SplitMix64. */
ssize_t getrandom(void *p, size_t n, unsigned flags)
{
	for (size_t at = 0; at < n; at += sizeof(uint64_t)) {
		uint64_t z = random_state += 0x9e3779b97f4a7c15;

		z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9;
		z = (z ^ z >> 27) * 0x94d049bb133111eb;
		z ^= z >> 31;
		memcpy((char *)p + at, &z, n - at < sizeof z ? n - at : sizeof z);
	}
	counts.syscalls++;
	return (ssize_t)n;
}

int getentropy(void *p, size_t n)
{
	(void)getrandom(p, n, 0);
	return 0;
}

/* ---- Counters ---- */

void *libc_malloc(size_t size) __asm__("__libc_malloc");
void *libc_calloc(size_t count, size_t size) __asm__("__libc_calloc");
void *libc_realloc(void *p, size_t size) __asm__("__libc_realloc");

/* Whether a block can grow in place depends on the heap's whole history, so it always moves. */
static void *block_resize(void *p, size_t size)
{
	size_t had = malloc_usable_size(p);
	void *moved;

	if (!p || size <= had)
		return libc_realloc(p, size);
	moved = libc_malloc(size);
	if (moved) {
		memcpy(moved, p, had);
		free(p);
	}
	return moved;
}

#define COUNTED(counter, type, name, parameters, call) \
	type name parameters                           \
	{                                              \
		counts.counter++;                      \
		return call;                           \
	}

COUNTED(allocations, void *, malloc, (size_t size), libc_malloc(size))
COUNTED(allocations, void *, calloc, (size_t count, size_t size), libc_calloc(count, size))
COUNTED(allocations, void *, realloc, (void *p, size_t size), block_resize(p, size))
COUNTED(syncs, int, fsync, (int fd), NEXT(fsync)(fd))
COUNTED(syncs, int, fdatasync, (int fd), NEXT(fdatasync)(fd))
COUNTED(syncs, int, syncfs, (int fd), NEXT(syncfs)(fd))

/* libraft is linked statically, so only Valgrind can intercept this function. */
#define RAFT_APPLY I_WRAP_SONAME_FNNAME_ZU(NONE, raft_apply)
__typeof__(raft_apply) RAFT_APPLY;

int RAFT_APPLY(struct raft *r, struct raft_apply *req, const struct raft_buffer entries[],
	       const unsigned n, raft_apply_cb cb)
{
	OrigFn original;
	int rc;

	VALGRIND_GET_ORIG_FN(original);
	for (unsigned i = 0; i < n; i++)
		counts.raft_bytes += (long)entries[i].len;
	CALL_FN_W_5W(rc, original, r, req, entries, n, cb);
	return rc;
}

static void counts_dump(void)
{
	char text[128];

	(void)snprintf(text, sizeof text, "allocations=%ld syscalls=%ld syncs=%ld raft-bytes=%ld",
		       counts.allocations, counts.syscalls, counts.syncs, counts.raft_bytes);
	CALLGRIND_DUMP_STATS_AT(text);
	counts = (struct counts){0};
}

/* ---- Waiting. How often a thread waits depends on the scheduler, so it is not counted. ---- */

static long uncounted(long result)
{
	counts.syscalls--;
	return result;
}

/* Waits until hostlib.py grants a turn, which it does by writing to the pipe in the request. */
static void turn_await(void)
{
	int saved, ends[2], request[2];
	char granted;

	if (turns < 0)
		return;
	CALLGRIND_TOGGLE_COLLECT;
	saved = errno;
	if (uncounted(pipe2(ends, O_CLOEXEC)) < 0)
		abort();
	request[0] = (int)uncounted(gettid());
	request[1] = ends[1];
	if (uncounted(write(turns, request, sizeof request)) != sizeof request)
		abort();
	while (uncounted(read(ends[0], &granted, 1)) < 0)
		;
	(void)uncounted(close(ends[0]));
	(void)uncounted(close(ends[1]));
	errno = saved;
	CALLGRIND_TOGGLE_COLLECT;
}

int poll(struct pollfd *fds, nfds_t n, int timeout_ms)
{
	if (uncounted(NEXT(poll)(fds, n, timeout_ms)) < 0)
		return -1;
	turn_await();
	return (int)uncounted(NEXT(poll)(fds, n, 0));
}

/* Takes a turn, because a shim may or may not have responded when the daemon first reads. */
ssize_t recvmsg(int fd, struct msghdr *message, int flags)
{
	turn_await();
	return NEXT(recvmsg)(fd, message, flags);
}

/* Lets the new thread run until it exits or blocks. */
int pthread_create(pthread_t *thread, const pthread_attr_t *attr, void *(*run)(void *), void *arg)
{
	int rc = NEXT(pthread_create)(thread, attr, run, arg);

	turn_await();
	return rc;
}

/*
 * Drops the subscription to notifications about links and routes, which make the daemon check its
 * networks. The kernel merges and delays them in real time.
 */
int bind(int fd, __CONST_SOCKADDR_ARG address, socklen_t size)
{
	const struct sockaddr_nl no_groups = {.nl_family = AF_NETLINK};
	socklen_t protocol_size = sizeof(int);
	int protocol = -1;

	if (address.__sockaddr__->sa_family == AF_NETLINK)
		(void)uncounted(getsockopt(fd, SOL_SOCKET, SO_PROTOCOL, &protocol, &protocol_size));
	if (protocol == NETLINK_ROUTE)
		address.__sockaddr__ = (const struct sockaddr *)&no_groups;
	return NEXT(bind)(fd, address, size);
}

/* Executes commands until the loop has an event. Returns false if it must check its timers. */
static bool events_await(int epoll)
{
	struct pollfd fds[] = {{epoll, POLLIN, 0}, {commands, POLLIN, 0}};
	int64_t ms = COMMAND_DUMP;

	while (ms == COMMAND_DUMP && poll(fds, ARRAY_LEN(fds), -1) >= 0 && !fds[0].revents) {
		if (!fds[1].revents)
			continue;
		if (uncounted(read(commands, &ms, sizeof ms)) != sizeof ms)
			abort();
		if (ms == COMMAND_DUMP)
			counts_dump();
		elapsed_ns += ms * NS_PER_MS;
		random_state = ++seed; /* A stray draw must not change all later IDs. */
	}
	return fds[0].revents;
}

int epoll_wait(int epoll, struct epoll_event *events, int max, int timeout_ms)
{
	static pthread_t loop_thread;

	if (!loop_thread && timeout_ms && gettid() == getpid())
		loop_thread = pthread_self();
	if (!timeout_ms || pthread_self() != loop_thread) {
		turn_await();
	} else if (!events_await(epoll)) {
		errno = EINTR;
		return -1;
	}
	return (int)uncounted(NEXT(epoll_wait)(epoll, events, max, timeout_ms));
}

/* ---- The thread pool: one thread, which runs only while the loop waits for it ---- */

struct work {
	uv_idle_t handle;
	uv_work_t *req;
	struct work *next;
};

static struct work *first, **last = &first;
static int work_begun, work_done;

static void *pool_run(void *unused)
{
	eventfd_t one;

	while (uncounted(eventfd_read(work_begun, &one)) == 0) {
		first->req->work_cb(first->req);
		(void)uncounted(eventfd_write(work_done, 1));
	}
	abort();
}

/* Runs the oldest job, and schedules the next one. */
static void work_next(uv_handle_t *handle)
{
	struct work *w = first;
	uv_work_t *req = w->req;
	eventfd_t one;

	(void)uncounted(eventfd_write(work_begun, 1));
	while (uncounted(eventfd_read(work_done, &one)) < 0)
		;
	first = w->next;
	if (!first)
		last = &first;
	else
		uv_close((uv_handle_t *)&first->handle, work_next);
	free(w);
	if (req->after_work_cb)
		req->after_work_cb(req, 0);
}

/* Closing a handle defers the job until the end of the loop's iteration. */
int uv_queue_work(uv_loop_t *loop, uv_work_t *req, uv_work_cb work_cb,
		  uv_after_work_cb after_work_cb)
{
	struct work *w = libc_malloc(sizeof *w);
	pthread_t thread;

	if (!work_begun) {
		work_begun = eventfd(0, EFD_CLOEXEC);
		work_done = eventfd(0, EFD_CLOEXEC);
		(void)pthread_create(&thread, NULL, pool_run, NULL);
	}
	req->loop = loop;
	req->work_cb = work_cb;
	req->after_work_cb = after_work_cb;
	*w = (struct work){.req = req};
	(void)uv_idle_init(loop, &w->handle);
	*last = w;
	last = &w->next;
	if (first == w)
		uv_close((uv_handle_t *)&w->handle, work_next);
	return 0;
}

int uv_cancel(uv_req_t *req)
{
	return UV_EBUSY;
}
