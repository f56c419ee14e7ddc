/*
 * Host shutdown and exit.json.
 *
 * This file stops the container when the host shuts down, and records its exit status so that it
 * survives a reboot.
 */
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/mem.h"
#include "runtime/container/shim/shim.h"
#include "runtime/container/spec/jtable.h"

#define KILL_AGAIN_MS 500 /* interval at which SIGKILL is repeated */

void shutdown_begin(struct shim *s)
{
	for (size_t i = 0; s->state.phase == SHIM_STOPPED && i < s->n_peers; i++)
		s->peers[i]->gone = true;
	s->stop_requested = true;
	if (s->exited || s->ending)
		return;
	s->ending = true;
	s->kill_ms = clock_mono_ms() + s->grace_ms;
	if (s->grace_ms)
		(void)shim_signal(s, s->stop_signal, false, NULL);
	/* A frozen container would never handle the signal. */
	if (s->container.has_cgroup)
		(void)cgroup_freeze(&s->container.cgroup, false, NULL);
}

int shutdown_step(struct shim *s)
{
	uint64_t now = clock_mono_ms();

	if (!s->ending)
		return -1;
	if (now < s->kill_ms)
		return (int)MIN_OF(s->kill_ms - now, (uint64_t)INT_MAX);
	(void)shim_signal(s, SIGKILL, true, NULL);
	s->kill_ms = now + KILL_AGAIN_MS;
	return KILL_AGAIN_MS;
}

bool shutdown_is_due(const struct shim *s)
{
	return s->ending && clock_mono_ms() - s->exited_ms >= SHIM_CLIENT_STALL_MS;
}

static int exit_text(const struct shim *s, struct buf *b)
{
	char started[TIME_TEXT_MAX], finished[TIME_TEXT_MAX];

	time_format(s->state.started_ns, started);
	time_format(s->state.finished_ns, finished);
	buf_addf(b,
		 "{\"exitCode\":%u,\"oomKilled\":%s,\"startedAt\":\"%s\","
		 "\"finishedAt\":\"%s\",\"logDropped\":%" PRIu64 ",\"error\":",
		 s->state.exit_code, s->state.oom ? "true" : "false", started, finished,
		 logging_dropped(s));
	jt_write_text(b, s->error);
	return buf_adds(b, s->ending ? ",\"shutdown\":true}\n" : "}\n");
}

/*
 * No fsync: a clean shutdown flushes the file, and after a host crash it would be outdated anyway.
 */
static bool write_at(int dir, const struct buf *b)
{
	auto_close int fd = openat(dir, "exit.json.tmp",
				   O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);

	return fd >= 0 && file_write_fd(fd, b->p, b->len) == 0 &&
	       renameat(dir, "exit.json.tmp", dir, "exit.json") == 0;
}

static int open_kept(const struct shim *s)
{
	return s->keep ? open(s->keep, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
}

void exit_file_write(struct shim *s)
{
	auto_buf b = BUF_INIT(8192);
	auto_close int kept = open_kept(s);

	if (exit_text(s, &b) < 0)
		return;
	/* If both directories are on one file system, one file serves both. */
	if (kept < 0 || !write_at(kept, &b) ||
	    linkat(kept, "exit.json", s->dir, "exit.json", 0) < 0)
		(void)write_at(s->dir, &b);
}

void exit_file_remove(struct shim *s)
{
	auto_close int kept = open_kept(s);

	if (kept >= 0)
		(void)unlinkat(kept, "exit.json", 0);
}
