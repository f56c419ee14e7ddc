/*
 * The plain layout of the progress display, for logs and pipes.
 *
 * Each line starts with the number of its step. One step is shown at a time. The lines of the
 * others wait briefly, so that parallel steps appear in blocks rather than line by line.
 */
#include <utlist.h>

#include "cli/build/display_impl.h"

#define WAIT_MS 1000          /* before a step interrupts the one that is shown */
#define TASK_INTERVAL_MS 5000 /* between lines about an unfinished task */

void display_plain_started(struct display *d, struct display_step *s)
{
	if (!s->number)
		s->number = ++d->n_numbered;
	if (s->pending_ms)
		return;
	s->pending_ms = clock_mono_ms();
	DL_APPEND2(d->waiting, s, prev_waiting, next_waiting);
}

void display_plain_line(struct display *d, struct display_step *s, const char *text)
{
	display_plain_started(d, s);
	(void)buf_addf(&s->pending, "#%u %s\n", s->number, text);
}

void display_plain_task(struct display *d, struct display_step *s, struct display_task *t)
{
	double seconds = display_seconds(d, t->started_ns, t->completed_ns);
	auto_free char *text = NULL;
	auto_buf line = BUF_INIT(SIZE_MAX / 2);

	if (!t->printed_ms)
		t->printed_ms = clock_mono_ms();
	if (!t->completed_ns && clock_mono_ms() - t->printed_ms < TASK_INTERVAL_MS)
		return;
	t->printed_ms = clock_mono_ms();
	text = display_task_text(t);
	(void)buf_adds(&line, text);
	if (seconds >= 0.05)
		(void)buf_addf(&line, " %.1fs", seconds);
	if (t->completed_ns)
		(void)buf_adds(&line, " done");
	display_plain_line(d, s, buf_text(&line));
}

void display_plain_completed(struct display *d, struct display_step *s)
{
	auto_free char *text = s->error       ? xasprintf("ERROR: %s", s->error)
			       : s->cancelled ? xstrdup("CANCELED")
			       : s->cached    ? xstrdup("CACHED")
					      : xasprintf("DONE %.1fs", display_step_seconds(d, s));

	display_plain_line(d, s, text);
}

static void step_show(struct display *d, struct display_step *s)
{
	if (d->shown != s) {
		if (d->shown && !d->shown->completed_ns)
			(void)fprintf(d->out, "#%u ...\n", d->shown->number);
		(void)fprintf(d->out, "%s#%u %s\n", d->shown ? "\n" : "", s->number, s->name);
	}
	(void)fputs(buf_text(&s->pending), d->out);
	buf_done(&s->pending);
	s->pending_ms = 0;
	DL_DELETE2(d->waiting, s, prev_waiting, next_waiting);
	d->shown = s;
}

void display_plain_flush(struct display *d, bool all)
{
	struct display_step *s, *next;

	if (d->shown && d->shown->pending_ms)
		step_show(d, d->shown);
	DL_FOREACH_SAFE2 (d->waiting, s, next, next_waiting)
		if (s->completed_ns)
			step_show(d, s);
	DL_FOREACH_SAFE2 (d->waiting, s, next, next_waiting)
		if (all || !d->shown || d->shown->completed_ns ||
		    s->pending.len >= LIMIT_CLIENT_LOG_PENDING ||
		    clock_mono_ms() - s->pending_ms >= WAIT_MS)
			step_show(d, s);
	(void)fflush(d->out);
}
