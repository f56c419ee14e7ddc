/*
 * The output of a migration. Names and messages come from the daemons, so they are escaped.
 */
#include "base/limits/daemon.h"
#include "cli/migrate/migrate.h"
#include "cli/text.h"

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

void report_refused(struct migration *m, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	m->refusals += report_line(m, "refused: ", true, format, args);
	va_end(args);
}
