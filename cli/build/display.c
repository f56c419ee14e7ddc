/*
 * Applying status messages to the state of the progress display. See display.h.
 */
#include <inttypes.h>
#include <string.h>
#include <utlist.h>

#include "cli/build/display_impl.h"
#include "cli/text.h"

#define ESC '\033'
#define CANCELLED "context canceled" /* ends the error of a step that was cancelled */

int display_mode_parse(const char *text, FILE *out, enum display_mode *ret, struct err *e)
{
	bool terminal = isatty(fileno(out)),
	     dumb = strcmp(str_or_empty(getenv("TERM")), "dumb") == 0;

	if (!str_is_set(text) || strcmp(text, "auto") == 0)
		text = getenv("BUILDKIT_PROGRESS");
	if (!str_is_set(text) || strcmp(text, "auto") == 0)
		*ret = terminal && !dumb ? DISPLAY_TTY : DISPLAY_PLAIN;
	else if (strcmp(text, "plain") == 0)
		*ret = DISPLAY_PLAIN;
	else if (strcmp(text, "quiet") == 0 || strcmp(text, "none") == 0)
		*ret = DISPLAY_QUIET;
	else if (strcmp(text, "tty") != 0)
		return err_set(
			e, -EINVAL,
			"the progress mode %s is not supported; use auto, tty, plain or quiet",
			text);
	else if (terminal)
		*ret = DISPLAY_TTY;
	else
		return err_set(
			e, -ENOTTY,
			"the progress mode tty needs a terminal on standard error; use plain");
	return 0;
}

struct display *display_new(FILE *out, enum display_mode mode)
{
	struct display *d = xmalloc(sizeof *d);

	*d = (struct display){.out = out, .mode = mode, .begin_ns = clock_mono_ns()};
	(void)pthread_mutex_init(&d->lock, NULL);
	return d;
}

double display_seconds(const struct display *d, int64_t from_ns, int64_t to_ns)
{
	double to = to_ns ? (double)to_ns : (double)clock_mono_ns() + (double)d->offset_ns;

	return from_ns && to > (double)from_ns ? (to - (double)from_ns) / NS_PER_SEC : 0;
}

double display_step_seconds(const struct display *d, const struct display_step *s)
{
	return s->earlier_s + display_seconds(d, s->started_ns, s->completed_ns);
}

char *display_task_text(const struct display_task *t)
{
	char current[TEXT_SHORT], total[TEXT_SHORT];

	size_human((double)t->current, 4, current);
	size_human((double)t->total, 4, total);
	if (t->total > 0)
		return xasprintf("%s %s / %s", t->id, current, total);
	return t->current > 0 ? xasprintf("%s %s", t->id, current) : xstrdup(t->id);
}

/* ---- The output of steps ---- */

/* Returns the length of the colour, cursor or title sequence at `p`, or 0 (ECMA-48, 5.4). */
static size_t sequence_length(const char *p)
{
	size_t n;

	if (p[0] == ESC && p[1] == '[') {
		n = 2 + strspn(p + 2, "0123456789:;<=>? ");
		return p[n] >= '@' && p[n] <= '~' ? n + 1 : 0;
	}
	if (p[0] == ESC && p[1] == ']') {
		n = 2 + strcspn(p + 2, "\a\033");
		return p[n] == '\a' ? n + 1 : p[n] && p[n + 1] == '\\' ? n + 2 : 0;
	}
	return 0;
}

char *display_line_text(const struct buf *line)
{
	auto_buf text = BUF_INIT(line->len);

	for (size_t i = 0; i < line->len;) {
		size_t n = strcspn(line->p + i, "\r\033"), skip = sequence_length(line->p + i + n);

		/* An unknown sequence stays, and is escaped. Carriage returns and NULs are dropped.
		 */
		(void)buf_add(&text, line->p + i, n + (!skip && line->p[i + n] == ESC));
		i += n + MAX_OF(skip, 1);
	}
	return text_plain_lines(buf_text(&text));
}

static void line_end(struct display *d, struct display_step *s, int64_t at_ns)
{
	auto_free char *text = display_line_text(&s->line);
	char **slot = &s->tail[s->n_lines++ % LIMIT_CLIENT_LOG_TAIL];
	double t = display_seconds(d, s->started_ns, at_ns);

	free(*slot);
	*slot = xasprintf("%.*f %s", t < 10 ? 3 : t < 100 ? 2 : 1, t, text);
	buf_reset(&s->line);
	if (d->mode == DISPLAY_PLAIN)
		display_plain_line(d, s, *slot);
}

static void log_apply(struct display *d, struct display_step *s, const struct bk_vertex_log *log)
{
	int64_t at_ns = bk_time_to_ns(log->timestamp);

	for (size_t i = 0, n; i < log->data.n; i += n) {
		const uint8_t *p = log->data.p + i;
		size_t max;

		n = 1;
		if (*p == '\n') {
			line_end(d, s, at_ns);
			continue;
		}
		/* Progress bars overwrite their line. */
		if (*p != '\r' && s->line.len && s->line.p[s->line.len - 1] == '\r')
			buf_reset(&s->line);
		if (s->line.len == LIMIT_CLIENT_LOG_LINE)
			line_end(d, s, at_ns);
		max = *p == '\r' ? 1 : MIN_OF(log->data.n - i, LIMIT_CLIENT_LOG_LINE - s->line.len);
		while (n < max && p[n] != '\n' && p[n] != '\r')
			n++;
		(void)buf_add(&s->line, p, n);
	}
}

/* ---- Steps ---- */

/* Returns the step, which is added if it is new and `add` is set, or NULL. */
static struct display_step *step_of(struct display *d, const char *build, const char *digest,
				    bool add)
{
	auto_free char *key = xasprintf("%s %s", str_or_empty(build), str_or_empty(digest));
	struct display_step *s;

	HASH_FIND_STR(d->steps, key, s);
	if (s || !add)
		return s;
	s = xmalloc(sizeof *s);
	*s = (struct display_step){.key = TAKE_PTR(key),
				   .line = BUF_INIT(LIMIT_CLIENT_LOG_LINE),
				   .pending = BUF_INIT(SIZE_MAX / 2)};
	HASH_ADD_KEYPTR(hh, d->steps, s->key, strlen(s->key), s);
	return s;
}

/* Puts the name of the build into the brackets that start most names: "[web 2/3] RUN make". */
static char *step_name(const char *build, const char *name)
{
	auto_free char *whole = !build         ? xstrdup(name)
				: *name == '[' ? xasprintf("[%s %s", build, name + 1)
					       : xasprintf("[%s] %s", build, name);

	return text_plain(whole, "");
}

static void step_start(struct display *d, struct display_step *s, int64_t started_ns)
{
	if (!d->offset_ns && started_ns > 0)
		d->offset_ns = started_ns - clock_mono_ns();
	if (!s->started_ns)
		DL_APPEND(d->started, s);
	else if (s->completed_ns)
		s->earlier_s = display_step_seconds(d, s);
	s->started_ns = started_ns;
	s->completed_ns = 0;
	if (d->mode == DISPLAY_PLAIN)
		display_plain_started(d, s);
}

static void step_complete(struct display *d, struct display_step *s, int64_t completed_ns,
			  const char *error)
{
	size_t n = strlen(error);

	if (s->line.len)
		line_end(d, s, completed_ns);
	s->completed_ns = completed_ns;
	s->cancelled =
		n >= strlen(CANCELLED) && strcmp(error + n - strlen(CANCELLED), CANCELLED) == 0;
	free(s->error);
	s->error = n && !s->cancelled ? text_plain(error, "") : NULL;
	if (d->mode == DISPLAY_PLAIN)
		display_plain_completed(d, s);
}

static void vertex_apply(struct display *d, const char *build, const struct bk_vertex *v)
{
	struct display_step *s = step_of(d, build, v->digest, true);
	int64_t started_ns = bk_time_to_ns(v->started), completed_ns = bk_time_to_ns(v->completed);

	if (!started_ns)
		return;
	free(s->name);
	s->name = step_name(build, str_or_empty(v->name));
	s->cached = v->cached;
	if (started_ns != s->started_ns)
		step_start(d, s, started_ns);
	if (completed_ns && !s->completed_ns)
		step_complete(d, s, completed_ns, str_or_empty(v->error));
}

static void task_apply(struct display *d, struct display_step *s, const struct bk_vertex_status *v)
{
	auto_free char *id = text_plain(str_or_empty(v->id), "");
	int64_t completed_ns = bk_time_to_ns(v->completed);
	struct display_task *t = NULL;

	LIST_EACH (known, &s->tasks)
		if (strcmp(known->id, id) == 0)
			t = known;
	if (!t) {
		t = LIST_ADD(&s->tasks);
		t->id = TAKE_PTR(id);
	} else if (t->completed_ns && t->completed_ns == completed_ns) {
		return;
	}
	t->current = v->current;
	t->total = v->total;
	t->started_ns = bk_time_to_ns(v->started);
	t->completed_ns = completed_ns;
	if (d->mode == DISPLAY_PLAIN)
		display_plain_task(d, s, t);
}

static void warning_add(struct display *d, const char *text)
{
	auto_free char *plain = text_plain(text, "");

	if (d->warnings.n < LIMIT_CLIENT_WARNINGS && !strs_has(&d->warnings, plain))
		strs_add(&d->warnings, plain);
}

static void warning_apply(struct display *d, const struct bk_vertex_warning *w)
{
	const char *message = str_or_empty(w->message);
	auto_free char *text =
		w->ranges.n && !strstr(message, "(line ")
			? xasprintf("%s (line %" PRId64 ")", message, w->ranges.v[0].start.line)
			: xstrdup(message);

	warning_add(d, text);
}

void display_update(struct display *d, const char *name, const struct bk_status *status)
{
	struct display_step *s;

	(void)pthread_mutex_lock(&d->lock);
	/* A message may hold a step's start, output and end, which must be shown in that order. */
	LIST_EACH (v, &status->vertices) {
		struct bk_vertex running = *v;

		running.completed = (struct bk_time){0};
		vertex_apply(d, name, &running);
	}
	LIST_EACH (v, &status->statuses)
		if ((s = step_of(d, name, v->vertex, false)) && s->started_ns)
			task_apply(d, s, v);
	LIST_EACH (log, &status->logs)
		if ((s = step_of(d, name, log->vertex, false)) && s->started_ns)
			log_apply(d, s, log);
	LIST_EACH (v, &status->vertices)
		if ((s = step_of(d, name, v->digest, false)) &&
		    s->started_ns == bk_time_to_ns(v->started))
			vertex_apply(d, name, v);
	LIST_EACH (w, &status->warnings)
		warning_apply(d, w);
	if (d->mode == DISPLAY_PLAIN)
		display_plain_flush(d, false);
	(void)pthread_mutex_unlock(&d->lock);
}

void display_warn(struct display *d, const char *text)
{
	(void)pthread_mutex_lock(&d->lock);
	warning_add(d, text);
	(void)pthread_mutex_unlock(&d->lock);
}

void display_tick(struct display *d)
{
	(void)pthread_mutex_lock(&d->lock);
	if (d->mode == DISPLAY_PLAIN)
		display_plain_flush(d, false);
	else if (d->mode == DISPLAY_TTY && d->steps)
		display_tty_draw(d, false);
	(void)pthread_mutex_unlock(&d->lock);
}

/* ---- The end ---- */

static void failure_print(FILE *out, const struct display_step *s)
{
	(void)fprintf(out, "------\n > %s:\n", s->name);
	for (size_t i = s->n_lines - MIN_OF(s->n_lines, LIMIT_CLIENT_LOG_TAIL); i < s->n_lines; i++)
		(void)fprintf(out, "%s\n", display_tail(s, i));
	(void)fputs("------\n", out);
}

static void step_free(struct display_step *s)
{
	free(s->key);
	free(s->name);
	free(s->error);
	LIST_EACH (t, &s->tasks)
		free(t->id);
	free(s->tasks.v);
	for (size_t i = 0; i < ARRAY_LEN(s->tail); i++)
		free(s->tail[i]);
	buf_done(&s->line);
	buf_done(&s->pending);
	free(s);
}

void display_finish(struct display *d)
{
	struct display_step *s, *next;

	for (s = d->started; s; s = s->next)
		if (!s->completed_ns)
			step_complete(d, s, clock_mono_ns() + d->offset_ns, CANCELLED);
	if (d->mode == DISPLAY_PLAIN)
		display_plain_flush(d, true);
	else if (d->mode == DISPLAY_TTY && d->steps)
		display_tty_draw(d, true);
	if (d->warnings.n)
		(void)fprintf(d->out, "\n %zu warning%s found:\n", d->warnings.n,
			      d->warnings.n == 1 ? "" : "s");
	STRS_EACH (text, &d->warnings)
		(void)fprintf(d->out, " - %s\n", text);
	for (s = d->started; s; s = s->next)
		if (s->error)
			failure_print(d->out, s);
	s = d->steps;
	HASH_CLEAR(hh, d->steps);
	for (; s; s = next) {
		next = s->hh.next;
		step_free(s);
	}
	strs_done(&d->warnings);
	(void)pthread_mutex_destroy(&d->lock);
	free(d);
}
