/*
 * The terminal layout of the progress display.
 *
 * Each frame overwrites the previous one, so it must fit on the screen: finished steps are left out
 * first, starting with the oldest. Line wrap is off during a frame, because the width of a
 * character is not known.
 */
#include <string.h>
#include <sys/ioctl.h>

#include "cli/build/display_impl.h"
#include "cli/text.h"

#define LOG_ROWS 6 /* lines of output below a running step */
#define COLUMNS_MIN 20

#define BLUE "\033[34m"
#define RED "\033[31m"
#define YELLOW "\033[33m"
#define FAINT "\033[2m"

struct frame {
	struct buf text;
	size_t columns, rows, rows_max;
	bool colour;
};

/* Adds a row, with `seconds` at the right edge unless that is negative. Frees `text`. */
static void row_add(struct frame *f, const char *colour, char *text, double seconds)
{
	auto_free char *whole = text, *cut = NULL;
	auto_free char *time = seconds < 0 ? xstrdup("") : xasprintf(" %.1fs", seconds);
	size_t width = f->columns - 1 - MIN_OF(strlen(time), f->columns / 2);

	if (f->rows == f->rows_max)
		return;
	for (char *tab = whole; (tab = strchr(tab, '\t'));)
		*tab = ' ';
	cut = text_cut(whole, width);
	(void)buf_addf(&f->text, "%s%s\033[K", f->colour ? colour : "", cut);
	if (*time)
		(void)buf_addf(&f->text, "\033[%zuG%s", width + 1, time);
	(void)buf_adds(&f->text, f->colour && *colour ? "\033[0m\n" : "\n");
	f->rows++;
}

static size_t log_rows(const struct display_step *s, size_t max)
{
	return s->completed_ns ? 0 : MIN_OF(s->n_lines + (s->line.len > 0), max);
}

static void logs_draw(struct frame *f, const struct display_step *s, size_t rows)
{
	size_t finished = rows - (rows && s->line.len);

	for (size_t i = s->n_lines - finished; i < s->n_lines; i++)
		row_add(f, FAINT, xasprintf(" => => #%s", strchr(display_tail(s, i), ' ')), -1);
	if (finished < rows) {
		auto_free char *text = display_line_text(&s->line);

		row_add(f, FAINT, xasprintf(" => => # %s", text), -1);
	}
}

static void step_draw(struct frame *f, const struct display *d, const struct display_step *s,
		      size_t logs_max)
{
	const char *colour = !s->completed_ns ? "" : s->error ? RED : s->cancelled ? YELLOW : BLUE;
	const char *state = s->error       ? "ERROR "
			    : s->cancelled ? "CANCELED "
			    : s->cached    ? "CACHED "
					   : "";

	row_add(f, colour, xasprintf(" => %s%s", state, s->name), display_step_seconds(d, s));
	LIST_EACH (t, &s->tasks) {
		auto_free char *text = display_task_text(t);

		row_add(f, t->completed_ns ? BLUE : "", xasprintf(" => => %s", text),
			display_seconds(d, t->started_ns,
					t->completed_ns ? t->completed_ns : s->completed_ns));
	}
	logs_draw(f, s, log_rows(s, logs_max));
}

/* Returns the rows that the running steps, or the finished ones, need. */
static size_t rows_needed(const struct display *d, bool finished, size_t logs_max)
{
	size_t rows = 0;

	for (const struct display_step *s = d->started; s; s = s->next)
		if ((s->completed_ns != 0) == finished)
			rows += 1 + s->tasks.n + log_rows(s, logs_max);
	return rows;
}

static void title_draw(struct frame *f, const struct display *d, bool last)
{
	size_t completed = 0, total = HASH_COUNT(d->steps);

	for (const struct display_step *s = d->started; s; s = s->next)
		completed += s->completed_ns != 0;
	row_add(f, "",
		xasprintf("[+] Building %.1fs (%zu/%zu)%s",
			  (double)(clock_mono_ns() - d->begin_ns) / NS_PER_SEC, completed, total,
			  last && completed == total ? " FINISHED" : ""),
		-1);
}

void display_tty_draw(struct display *d, bool last)
{
	struct frame f = {.text = BUF_INIT(SIZE_MAX / 2),
			  .colour = !str_is_set(getenv("NO_COLOR"))};
	size_t logs_max = LOG_ROWS, rows;
	struct winsize size = {0};

	(void)ioctl(fileno(d->out), TIOCGWINSZ, &size);
	f.columns = size.ws_col ? MAX_OF(size.ws_col, COLUMNS_MIN) : 80;
	f.rows_max = last ? SIZE_MAX : size.ws_row > 1 ? size.ws_row - 1u : 23;
	while (logs_max > 0 && 1 + rows_needed(d, false, logs_max) > f.rows_max)
		logs_max--;
	rows = 1 + rows_needed(d, false, logs_max) + rows_needed(d, true, 0);

	(void)buf_adds(&f.text, "\033[?25l\033[?7l\r");
	if (d->rows_drawn)
		(void)buf_addf(&f.text, "\033[%zuA", d->rows_drawn);
	title_draw(&f, d, last);
	for (const struct display_step *s = d->started; s; s = s->next) {
		if (s->completed_ns && rows > f.rows_max)
			rows -= 1 + s->tasks.n;
		else
			step_draw(&f, d, s, logs_max);
	}
	(void)buf_adds(&f.text, "\033[J\033[?7h\033[?25h");
	(void)fputs(buf_text(&f.text), d->out);
	(void)fflush(d->out);
	d->rows_drawn = f.rows;
	buf_done(&f.text);
}
