/*
 * Replacements for the clock, randomness, descriptors and the log, and checks of memory.
 *
 * Files and the database are real. A descriptor of a process or connection is an empty memfd whose
 * offset is the PID, so that it can be duplicated and closed like any other.
 */
#include <assert.h>
#include <fcntl.h>
#include <malloc.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <unistd.h>
#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/lsan_interface.h>
#endif

#include "base/db/db.h"
#include "base/log.h"
#include "base/mem.h"
#include "sim/container/rig.h"
#include "unit/wrap.h"

#define EPOCH_S 1700000000
#define POLL_US 150 /* the longest sleep between two checks of a blocking poll() */

WRAP(clock_gettime);
int wrap_clock_gettime(clockid_t clock, struct timespec *ret)
{
	ret->tv_sec = (time_t)(rig.sim.now / SIM_S) + (clock == CLOCK_REALTIME ? EPOCH_S : 1);
	ret->tv_nsec = (long)(rig.sim.now % SIM_S) * 1000;
	return 0;
}

WRAP(getrandom);
ssize_t wrap_getrandom(void *p, size_t n, unsigned flags)
{
	for (size_t i = 0; i < n; i++)
		((uint8_t *)p)[i] = (uint8_t)below(256);
	return (ssize_t)n;
}

/* The messages are not part of the digest, because they name the history's directory. */
WRAP(log_line);
__attribute__((format(printf, 2, 3))) void wrap_log_line(enum log_level level, const char *format,
							 ...)
{
	va_list args;

	if (!rig.sim.options.trace)
		return;
	(void)fputs("           log: ", stderr);
	va_start(args, format);
	(void)vfprintf(stderr, format, args);
	va_end(args);
	(void)fputc('\n', stderr);
}

/* ---- Descriptors ---- */

int descriptor_new(const struct process *p)
{
	int fd = memfd_create("simulated", MFD_CLOEXEC);

	assert(fd >= 0 && fd < FDS_MAX);
	if (p)
		(void)lseek(fd, p->pid, SEEK_SET);
	return fd;
}

struct process *descriptor_process(int fd)
{
	return process_by_pid((unsigned)lseek(fd, 0, SEEK_CUR));
}

WRAP(close);
int wrap_close(int fd)
{
	if (peer_of(fd))
		peer_close(peer_of(fd));
	if (real_close(fd) < 0)
		FAIL("the daemon closed descriptor %d, which is not open", fd);
	return 0;
}

WRAP(poll);
int wrap_poll(struct pollfd *fds, nfds_t n, int timeout_ms)
{
	const struct pollfd *volatile first = fds; /* glibc declares the array as write-only */
	const struct peer *peer = peer_of(first->fd);
	uint64_t end = rig.sim.now + (uint64_t)timeout_ms * SIM_MS;

	assert(n == 1);
	if (!peer)
		return descriptor_process(first->fd)->exited != 0;
	while (!peer_is_readable(peer) && rig.sim.now < end)
		job_sleep(1 + below(POLL_US) + (percent(10) ? some_time() : 0));
	return peer_is_readable(peer);
}

WRAP(syscall);
long wrap_syscall(long number, ...)
{
	const struct process *p;
	va_list args;
	long v[5];

	va_start(args, number);
	for (size_t i = 0; i < ARRAY_LEN(v); i++)
		v[i] = va_arg(args, long);
	va_end(args);
	if (number != SYS_pidfd_open)
		return real_syscall(number, v[0], v[1], v[2], v[3], v[4]);
	p = process_by_pid((unsigned)v[0]);
	errno = ESRCH;
	return p && (!p->exited || p->listening) ? descriptor_new(p) : -1;
}

void kernel_check_closed(void)
{
	for (int fd = STDERR_FILENO + 1; fd < FDS_MAX / 8; fd++)
		if (fcntl(fd, F_GETFD) >= 0)
			FAIL("the daemon has shut down, but its descriptor %d is open", fd);
}

/* ---- The database ---- */

static struct db *database;

WRAP(db_open);
int wrap_db_open(const char *path, const struct db_options *options, struct db **ret, struct err *e)
{
	int rc = real_db_open(path, options, ret, e);

	database = rc == 0 ? *ret : NULL;
	return rc;
}

STUB(fallocate, int, (int fd, int mode, off_t offset, off_t n), 0); /* its reserve of space */
STUB(db_sync, int, (const char *path, struct err *e), 0);
STUB(db_checkpoint, int, (const char *path, struct err *e), 0);

void kernel_reset(void)
{
	db_close(database);
	for (int fd = 0; fd < FDS_MAX; fd++)
		if (peer_of(fd))
			peer_close(peer_of(fd));
	closefrom(STDERR_FILENO + 1);
}

/* ---- Memory ---- */

WRAP(free);

#ifdef __SANITIZE_ADDRESS__

void wrap_free(void *p)
{
	real_free(p);
}

void kernel_check_memory(void)
{
	if (!rig.leaks && __lsan_do_recoverable_leak_check())
		FAIL("the daemon has leaked memory");
}

#else

/*
 * Without ASan, freed blocks are filled and kept for a while. Half of the seeds fill them with
 * ones, which are invalid pointers but valid states, so that a stale test leads to a stale access.
 */
#define KEPT_BLOCKS 512
#define FILLED_MAX 4096 /* bytes of a block */

static uint32_t *kept[KEPT_BLOCKS];
static size_t kept_at;

static uint32_t filling(void)
{
	return rig.sim.options.seed % 2 ? 1 : 0xdbdbdbdb;
}

static size_t filled_words(uint32_t *block)
{
	return MIN_OF(malloc_usable_size(block), (size_t)FILLED_MAX) / sizeof *block;
}

static void kept_replace(uint32_t *block)
{
	uint32_t *old = kept[kept_at];
	size_t n = filled_words(old);

	if (n && (*old != filling() || memcmp(old, old + 1, (n - 1) * sizeof *old) != 0))
		FAIL("the daemon wrote to a freed block of %zu bytes", malloc_usable_size(old));
	real_free(old);
	kept[kept_at] = block;
	kept_at = (kept_at + 1) % KEPT_BLOCKS;
}

void wrap_free(void *p)
{
	uint32_t *block = p, word = filling();

	if (!rig.tick) { /* no history is running */
		real_free(p);
		return;
	}
	for (size_t i = 0, n = filled_words(block); i < n; i++)
		block[i] = word;
	if (block)
		kept_replace(block);
}

void kernel_check_memory(void)
{
	for (size_t i = 0; i < KEPT_BLOCKS; i++)
		kept_replace(NULL);
}

#endif
