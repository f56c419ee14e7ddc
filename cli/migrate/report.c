/*
 * The output of a migration. Names and messages come from the daemons, so they are escaped.
 */
#include "base/limits/daemon.h"
#include "cli/migrate/migrate.h"
#include "cli/text.h"

#define PROGRESS_TERMINAL_MS 500
#define PROGRESS_LOG_MS 5000

/* Returns false if `once` is set and the line has been printed before. */
__attribute__((format(printf, 4, 0))) static bool
report_line(struct migration *m, const char *prefix, bool once, const char *format, va_list args)
{
	auto_buf text = BUF_INIT(LIMIT_JSON_BODY);
	auto_free char *line = NULL;

	(void)buf_adds(&text, prefix);
	(void)buf_vaddf(&text, format, args);
	line = text_plain(buf_text(&text), "");
	if (once && strs_has(&m->findings, line))
		return false;
	if (once)
		strs_add(&m->findings, line);
	(void)fprintf(m->cli->out, "%s\n", line);
	(void)fflush(m->cli->out);
	return true;
}

void report_step(struct migration *m, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	(void)report_line(m, "", false, format, args);
	va_end(args);
}

void report_differs(struct migration *m, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	(void)report_line(m, "differs: ", true, format, args);
	va_end(args);
}

void report_warning(struct migration *m, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	(void)report_line(m, "warning: ", true, format, args);
	va_end(args);
}

void report_refused(struct migration *m, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	m->refusals += report_line(m, "refused: ", true, format, args);
	va_end(args);
}

struct copy_progress copy_progress_start(const struct migration *m, json_int_t expected)
{
	uint64_t now = clock_mono_ms();

	return (struct copy_progress){.out = m->cli->out,
				      .terminal = isatty(fileno(m->cli->out)),
				      .expected = expected,
				      .started_ms = now,
				      .shown_ms = now};
}

void copy_progress_add(struct copy_progress *p, size_t bytes)
{
	char copied[TEXT_SHORT], expected[TEXT_SHORT] = "", rate[TEXT_SHORT];
	uint64_t now = clock_mono_ms();

	p->copied += (json_int_t)bytes;
	if (now - p->shown_ms < (p->terminal ? PROGRESS_TERMINAL_MS : PROGRESS_LOG_MS))
		return;
	p->shown_ms = now;
	size_human((double)p->copied, 3, copied);
	size_human((double)p->copied * 1000 / (double)(now - p->started_ms), 3, rate);
	if (p->expected > 0)
		size_human((double)p->expected, 3, expected);
	(void)fprintf(p->out, "  %s%s%s, %s/s%s", copied, *expected ? " of about " : "", expected,
		      rate, p->terminal ? "\033[K\r" : "\n");
	(void)fflush(p->out);
}

void copy_progress_end(const struct copy_progress *p)
{
	if (p->terminal && p->shown_ms != p->started_ms)
		(void)fputs("\033[K", p->out);
}
