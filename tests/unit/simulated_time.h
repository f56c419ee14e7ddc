/*
 * Simulated time for a real event loop with real files, threads and loopback connections.
 *
 * On the real clock, a slow disk or a descheduled process causes elections and timeouts. Here the
 * clock of stopped_clock.h stands still while anything is in flight: a job of the thread pool, an
 * asynchronous write of libraft, or a TCP segment. When nothing is, and the loop is idle, the clock
 * jumps to the next timer; a busy iteration costs a fixed time instead. The order of concurrent
 * events and the random numbers remain real.
 *
 * Wait with loop_step() or LOOP_WAIT(), because a blocking uv_run() would never reach a timer. The
 * program must have no other source of events, such as a thread of its own or a child process.
 *
 * Measurements need the real clock. Benchmarks define REAL_TIME before they include a rig, and
 * `bench/run latency` sets SHOAL_CHECK_LATENCY.
 */
#pragma once

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <uv.h>

#include "base/clock.h"

/* The real time after which a wait counts as a hang, although its simulated time has not passed. */
#define LOOP_HANG_S 120

/* Runs the loop until the condition holds. Evaluates to false if `ms` pass before that. */
#define LOOP_WAIT(loop, condition, ms)                                   \
	({                                                               \
		uint64_t end_ = clock_mono_ms() + (ms);                  \
		int64_t began_ = real_seconds();                         \
		bool ok_;                                                \
		while (!(ok_ = (condition)) && clock_mono_ms() < end_) { \
			hang_check(began_, __FILE__, __LINE__);          \
			loop_step(loop);                                 \
		}                                                        \
		ok_;                                                     \
	})

/* Like LOOP_WAIT(), but only the limit in real time applies. */
#define LOOP_AWAIT(loop, condition) (void)LOOP_WAIT(loop, condition, UINT64_MAX / 2)

/* Reads a clock that is never simulated. */
static inline int64_t real_seconds(void)
{
	struct timespec t = {0};

	(void)clock_gettime(CLOCK_BOOTTIME, &t);
	return t.tv_sec;
}

/* Aborts instead of failing the test case, because the caller may be a forked child. */
static inline void hang_check(int64_t began_s, const char *file, int line)
{
	if (real_seconds() - began_s <= LOOP_HANG_S)
		return;
	(void)fprintf(stderr, "%s:%d: the wait has not ended after %d s of real time\n", file, line,
		      LOOP_HANG_S);
	abort();
}

#ifdef REAL_TIME

static inline void time_simulate(void)
{
}

static inline void loop_step(uv_loop_t *loop)
{
	(void)uv_run(loop, UV_RUN_ONCE);
}

#else

#include <dlfcn.h>
#include <limits.h>
#include <linux/aio_abi.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdarg.h>
#include <utlist.h>

#include "base/mem.h"
#include "unit/stopped_clock.h"

#define ITERATION_NS 100000 /* the cost of a busy iteration, so that a busy loop reaches timers */
#define JUMP_MAX_MS 5       /* between two checks of a condition, which may depend on the time */
#define JOB_POLL_MS 100     /* the end of a job wakes the loop earlier */
#define SEGMENT_POLL_MS 1   /* an acknowledgement does not wake the loop */
#define SYSCALL_ARGUMENTS 6

/* Evaluates to the definition of a function that this program hides. */
#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

/* ---- Jobs: work on the thread pool, and asynchronous writes ---- */

struct pending_job {
	uintptr_t id;          /* the uv_work_t, or the AIO context */
	uv_after_work_cb done; /* NULL for a write */
	bool abandoned;        /* by an earlier test case, whose loop no longer runs */
	struct pending_job *next;
};

/* Only the loop's thread has entries. The pool's own writes are part of their jobs. */
static _Thread_local struct pending_job *pending_jobs;

static inline void pending_job_add(uintptr_t id, uv_after_work_cb done)
{
	struct pending_job *job = xmalloc(sizeof *job);

	*job = (struct pending_job){.id = id, .done = done};
	LL_PREPEND(pending_jobs, job);
}

/* Removes one job with this ID, and stores its callback. Returns false if there is none. */
static inline bool pending_job_remove(uintptr_t id, uv_after_work_cb *ret_done)
{
	struct pending_job *job;

	LL_SEARCH_SCALAR(pending_jobs, job, id, id);
	if (!job)
		return false;
	*ret_done = job->done;
	LL_DELETE(pending_jobs, job);
	free(job);
	return true;
}

static inline bool jobs_are_in_flight(void)
{
	struct pending_job *job;

	LL_SEARCH_SCALAR(pending_jobs, job, abandoned, false);
	return job != NULL;
}

static void pending_job_finish(uv_work_t *req, int status)
{
	uv_after_work_cb done;

	if (pending_job_remove((uintptr_t)req, &done) && done)
		done(req, status);
}

/* Replaces libuv's function, also for libraft. */
int uv_queue_work(uv_loop_t *loop, uv_work_t *req, uv_work_cb work_cb,
		  uv_after_work_cb after_work_cb)
{
	int rc = REAL(uv_queue_work)(loop, req, work_cb, pending_job_finish);

	if (rc == 0)
		pending_job_add((uintptr_t)req, after_work_cb);
	return rc;
}

typedef long (*syscall_fn)(long number, ...);

static inline long syscall_forward(long number, const long a[SYSCALL_ARGUMENTS])
{
	static _Atomic syscall_fn real;

	if (!real)
		real = REAL(syscall);
	return real(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

/* A test that injects errors puts its own function here. */
static long (*syscall_next)(long number, const long a[SYSCALL_ARGUMENTS]) = syscall_forward;

/*
 * Replaces the C library's function, through which libraft submits its writes, one at a time. It
 * reads more arguments than most callers pass, as the original does.
 */
/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
__attribute__((no_sanitize("address"))) long syscall(long number, ...)
{
	long a[SYSCALL_ARGUMENTS], rc, ended = 0;
	uv_after_work_cb none;
	va_list args;

	va_start(args, number);
	for (int i = 0; i < SYSCALL_ARGUMENTS; i++)
		a[i] = va_arg(args, long);
	va_end(args);
	rc = syscall_next(number, a);
	if (number == SYS_io_submit && rc == 1 &&
	    ((*(struct iocb **)a[2])->aio_flags & IOCB_FLAG_RESFD))
		pending_job_add((uintptr_t)a[0], NULL);
	else if (number == SYS_io_getevents)
		ended = rc;
	else if (number == SYS_io_destroy)
		ended = LONG_MAX;
	while (ended > 0 && pending_job_remove((uintptr_t)a[0], &none))
		ended--;
	return rc;
}

/* ---- TCP segments ---- */

/* Makes a connection send the acknowledgement that it would delay by 40 ms of real time. */
static inline void segments_acknowledge(uv_handle_t *handle, void *unused)
{
	int fd, on = 1;

	if (handle->type == UV_TCP && uv_fileno(handle, &fd) == 0)
		(void)setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &on, sizeof on);
}

/* Counts unacknowledged segments. A retransmitted one waits for a receiver that does not read. */
static inline void segments_count(uv_handle_t *handle, void *count)
{
	struct tcp_info info;
	socklen_t len = sizeof info;
	int fd;

	if (handle->type == UV_TCP && uv_fileno(handle, &fd) == 0 &&
	    getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 &&
	    info.tcpi_state != TCP_LISTEN && info.tcpi_state != TCP_CLOSE && !info.tcpi_retransmits)
		*(unsigned *)count += info.tcpi_unacked;
}

static inline bool segments_are_in_flight(uv_loop_t *loop)
{
	unsigned count = 0;

	uv_walk(loop, segments_count, &count);
	if (count == 0)
		return false;
	uv_walk(loop, segments_acknowledge, NULL);
	count = 0;
	uv_walk(loop, segments_count, &count);
	return count > 0;
}

/* ---- The loop ---- */

/* Switches to simulated time for the rest of the program. Call it before creating each loop. */
static inline void time_simulate(void)
{
	const char *measure = getenv("SHOAL_CHECK_LATENCY");
	struct pending_job *job;

	LL_FOREACH (pending_jobs, job)
		job->abandoned = true;
	if (!stopped_mono_ns && !(measure && *measure))
		clock_stop();
}

static inline bool loop_has_events(uv_loop_t *loop, int wait_ms)
{
	struct pollfd backend = {.fd = uv_backend_fd(loop), .events = POLLIN};

	return poll(&backend, 1, wait_ms) != 0;
}

/* Waits for an event or a timer, and runs one iteration. It may also return without either. */
static inline void loop_step(uv_loop_t *loop)
{
	int idle_ms;

	uv_update_time(loop);
	idle_ms = uv_backend_timeout(loop);
	if (idle_ms < 0 || idle_ms > JUMP_MAX_MS)
		idle_ms = JUMP_MAX_MS;
	if (!stopped_mono_ns)
		(void)loop_has_events(loop, idle_ms);
	else if (jobs_are_in_flight())
		(void)loop_has_events(loop, idle_ms ? JOB_POLL_MS : 0);
	else if (idle_ms && segments_are_in_flight(loop))
		(void)loop_has_events(loop, SEGMENT_POLL_MS);
	else if (idle_ms && !loop_has_events(loop, 0))
		clock_advance(idle_ms);
	else
		advanced_ns += ITERATION_NS;
	(void)uv_run(loop, UV_RUN_NOWAIT);
}

#endif
