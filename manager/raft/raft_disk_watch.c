/*
 * Detects I/O errors that raft_uv does not report, and handles a full disk.
 *
 * raft_uv 0.22.1 retries a failed write with a timer that holds the wrong pointer, and carries on
 * after a failed truncation. Only its trace messages reveal either. If a full disk explains the
 * error, we wait for space; any other error terminates the process. The tests inject an error into
 * each system call, so they notice if the wording of the trace messages changes.
 */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>
#include <sysexits.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/raft/raft_disk_impl.h"

#define RESERVE_NAME "reserve"
#define RESERVE_BYTES (256u << 10)
/* Space for raft_uv's next segment, plus a margin. */
#define FULL_BYTES (10u << 20)
/* Inodes for its preallocated segments and a snapshot's two files, plus a margin. */
#define FULL_INODES 8
#define SEGMENT_KIB 8192 /* raft_uv's segment size */
#define WARN_EVERY_MS 60000
#define FULL_TEXT                                                                               \
	"the disk of %s is full: this manager cannot store changes until space or "             \
	"inodes are freed; the swarm accepts writes only while a majority of its managers can " \
	"store them"

void disk_fatal(const struct raft_disk *d, const char *what, const char *why)
{
	log_error("raft: %s failed on the disk of %s: %s; the log can no longer be trusted, so "
		  "shoald is exiting (containers keep running); check the disk and restart shoald",
		  what, d->dir, why && why[0] ? why : "input/output error");
	_exit(EX_IOERR);
}

bool disk_is_full(const struct raft_disk *d)
{
	struct statvfs st;

	if (statvfs(d->dir, &st) < 0)
		return false;
	/* File systems that allocate inodes on demand, such as btrfs, report a total of 0. */
	return st.f_bavail * st.f_frsize < FULL_BYTES || (st.f_files && st.f_favail < FULL_INODES);
}

static void warn_disk_full(struct raft_disk *d)
{
	uint64_t now = clock_mono_ms(), last = d->warned_ms;

	if (last != 0 && now - last < WARN_EVERY_MS)
		return;
	d->warned_ms = now;
	log_warn("raft: " FULL_TEXT, d->dir);
}

/*
 * raft_uv reports the size of its preallocated segments as its capacity. If preallocation fails at
 * startup, it retries only on the next append, but nothing is appended without capacity. To break
 * that cycle, report one segment as soon as the disk has space for it.
 */
unsigned short disk_capacity(struct raft_disk *d)
{
	if (d->uv.capacity >= SEGMENT_KIB)
		return d->uv.capacity;
	if (!disk_is_full(d))
		return SEGMENT_KIB;
	warn_disk_full(d);
	return d->uv.capacity;
}

int raft_disk_check_space(const struct raft_disk *d, struct err *e)
{
	if (d->uv.capacity >= SEGMENT_KIB || !disk_is_full(d))
		return 0;
	return err_set(e, -ENOSPC, FULL_TEXT, d->dir);
}

static void fatal_unless_full(struct raft_disk *d, const char *what, const char *why)
{
	if (!disk_is_full(d))
		disk_fatal(d, what, why);
	warn_disk_full(d);
}

/* Handles a retry. The first is tolerated, because the disk may have been full at the failure. */
static void retry_check(struct raft_disk *d, _Atomic unsigned *retries, const char *what)
{
	if (disk_is_full(d)) {
		*retries = 0;
		warn_disk_full(d);
	} else if (++*retries > 1) {
		disk_fatal(d, what, NULL);
	}
}

/* Runs on the event loop or on the thread pool. */
static void on_trace(struct raft_tracer *t, int type, const void *info)
{
	struct raft_disk *d = t->impl;
	const struct raft_tracer_info *i = info;
	const char *text;

	if (type != RAFT_TRACER_DIAGNOSTIC)
		return;
	text = i->diagnostic.message;
	if (str_has_prefix(text, "retry failed write"))
		disk_fatal(d, "writing the raft log", d->uv.errmsg);
	if (str_has_prefix(text, "truncate segment "))
		fatal_unless_full(d, "closing a segment of the raft log", text);
	else if (str_has_prefix(text, "retry creating segment"))
		retry_check(d, &d->segment_retries, "creating a segment of the raft log");
	else if (str_has_prefix(text, "completed creation of"))
		d->segment_retries = 0;
	else if (str_has_prefix(text, "retry snapshot write"))
		retry_check(d, &d->snapshot_retries, "writing a snapshot");
	else if (str_has_prefix(text, "put snapshot at"))
		d->snapshot_retries = 0;
	else if (strcmp(text, "uv truncate work cb") == 0)
		d->truncated = false;
	else if (strcmp(text, "uv truncate work cb ok") == 0)
		d->truncated = true;
	else if (strcmp(text, "clear truncate work") == 0 && !d->truncated)
		disk_fatal(d, "truncating the raft log", NULL);
	else if (strstr(text, "has non-zero trail"))
		log_warn("raft: in %s: %s: discarding a write that a crash left incomplete", d->dir,
			 text);
}

void disk_watch(struct raft_disk *d)
{
	d->tracer = (struct raft_tracer){.impl = d, .version = 2, .emit = on_trace};
	d->truncated = true;
	raft_uv_set_tracer(&d->uv, &d->tracer);
}

static char *reserve_path(const struct raft_disk *d)
{
	return xasprintf("%s/" RESERVE_NAME, d->dir);
}

void disk_reserve(const struct raft_disk *d)
{
	auto_free char *path = reserve_path(d);
	auto_close int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);

	/* Ignore errors: without the reserve, a full disk merely takes effect a little sooner. */
	if (fd >= 0)
		(void)posix_fallocate(fd, 0, RESERVE_BYTES);
}

void disk_reserve_release(const struct raft_disk *d)
{
	auto_free char *path = reserve_path(d);

	(void)unlink(path);
}
