/*
 * The container's log.
 *
 * Each message goes to the log file and, with a forwarding driver, to the queue for the receiver.
 * This file connects both to the event loop, and reports failures and lost messages to the daemon.
 */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/limits/engine.h"
#include "base/limits/logging.h"
#include "base/mem.h"
#include "runtime/container/shim/log_queue.h"
#include "runtime/container/shim/shim.h"

#define REPORT_MS 10000 /* least time between two reports */

int logging_open(struct shim *s, const struct shim_log_config *c, struct err *e)
{
	int64_t files = c->max_file == SPEC_UNSET ? 1 : MIN_OF(c->max_file, LIMIT_LOG_FILES);
	int rc = json_log_open(&s->log, c->path, c->max_size == SPEC_UNSET ? 0 : c->max_size,
			       (int)files, e);

	if (rc < 0)
		return rc;
	s->log.attrs = xstrdup(c->attrs);
	return 0;
}

int logging_start_helpers(struct shim *s, const struct shim_log_config *c, struct err *e)
{
	if (!c->helper)
		return 0;
	s->log_helper = open(c->helper, O_PATH | O_CLOEXEC);
	if (s->log_helper < 0)
		return err_set(e, -EIO,
			       "failed to initialize logging driver: cannot open %s: %s; install "
			       "it beside shoal-shim",
			       c->helper, strerror(errno));
	if (c->compress && c->path)
		log_file_compress_with(&s->log.file, s->log_helper);
	if (!c->forward.driver)
		return 0;
	s->queue = log_queue_new(&c->forward, s->log_helper, e);
	return s->queue ? 0 : e->code;
}

int logging_status(const struct shim *s, struct err *e)
{
	if (!s->queue || s->queue->ready)
		return 0;
	if (!s->queue->failures)
		return 1;
	return err_set(e, -EIO, "failed to initialize logging driver: %s", s->queue->error.msg);
}

static void logging_put(void *arg, const struct log_message *m, const char *text)
{
	struct shim *s = arg;

	json_log_put(&s->log, m, text);
	if (s->queue)
		log_queue_put(s->queue, m, text);
}

void logging_add(struct shim *s, struct output *o, const char *p, size_t n)
{
	if (!s->log.file.path && !s->queue)
		return;
	if (n)
		log_split(&o->log, p, n, clock_wall_ns(), logging_put, s);
	else
		log_split_end(&o->log, clock_wall_ns(), logging_put, s);
	json_log_flush(&s->log);
	if (s->queue)
		log_queue_flush(s->queue);
}

/* After the exit, the rest of the output is read in any case, so that the log file has it. */
bool logging_blocks(const struct shim *s)
{
	return s->queue && !s->exited && log_queue_blocks(s->queue);
}

/* ---- Reports ---- */

uint64_t logging_dropped(const struct shim *s)
{
	return s->queue ? log_queue_dropped(s->queue) : s->log.lost;
}

/* Returns a number that grows whenever there is something new to report. */
static uint64_t logging_problems(const struct shim *s)
{
	return logging_dropped(s) + (s->queue && s->queue->ready ? s->queue->failures : 0);
}

void logging_report_to(struct shim *s, struct peer *p)
{
	struct shim_log_report r = {.dropped = logging_dropped(s)};

	if (!logging_problems(s))
		return;
	if (!s->queue)
		snprintf(r.reason, sizeof r.reason, "cannot write the log file: %s",
			 strerror(-s->log.lost_error));
	else
		snprintf(r.reason, sizeof r.reason, "%s",
			 s->queue->error.code ? s->queue->error.msg : "the receiver is too slow");
	if (shim_put_log_report(&p->out, &r) < 0)
		p->gone = true;
	peer_flush(p);
}

static void logging_report(struct shim *s)
{
	if (logging_problems(s) == s->log_reported)
		return;
	s->log_reported = logging_problems(s);
	s->log_report_ms = clock_mono_ms() + REPORT_MS;
	for (size_t i = 0; i < s->n_peers; i++)
		if (s->peers[i]->subscribed)
			logging_report_to(s, s->peers[i]);
}

/* ---- The event loop ---- */

struct pollfd logging_poll(struct shim *s, int *timeout_ms)
{
	/* The forwarder counts a drop before it sends the reason, which will end this poll. */
	if (logging_problems(s) != s->log_reported &&
	    !(s->queue && log_queue_awaits_reason(s->queue))) {
		uint64_t now = clock_mono_ms();

		if (now >= s->log_report_ms)
			logging_report(s);
		else if (*timeout_ms < 0 || (uint64_t)*timeout_ms > s->log_report_ms - now)
			*timeout_ms = (int)(s->log_report_ms - now);
	}
	return s->queue ? log_queue_poll(s->queue, timeout_ms) : (struct pollfd){.fd = -1};
}

void logging_handle(struct shim *s, short revents)
{
	log_queue_handle(s->queue, revents);
	shim_start_when_ready(s);
}

void logging_reaped(struct shim *s, pid_t pid, int status)
{
	log_file_reaped(&s->log.file, pid, status);
	if (s->queue)
		log_queue_reaped(s->queue, pid);
}

int logging_drain_ms(struct shim *s)
{
	uint64_t elapsed = clock_mono_ms() - s->exited_ms;
	uint64_t limit;

	if (!s->queue || !s->queue->ready)
		return 0;
	log_queue_end(s->queue);
	limit = s->stop_requested || s->queue->non_blocking ? LIMIT_LOG_HURRY_MS
							    : LIMIT_LOG_FLUSH_MS;
	return log_queue_has_ended(s->queue) || elapsed >= limit ? 0 : (int)(limit - elapsed);
}

void logging_finish(struct shim *s)
{
	if (s->queue)
		log_queue_abandon(s->queue);
	logging_report(s);
	/* Stop compressing before the exit is known, because the next run uses the same names. */
	if (s->log.file.compressor)
		log_file_compress_with(&s->log.file, -1);
}

void logging_close(struct shim *s)
{
	if (s->queue)
		log_queue_free(TAKE_PTR(s->queue));
	json_log_close(&s->log);
	s->log.lost = s->log_reported = 0;
	fd_close_at(&s->log_helper);
}
