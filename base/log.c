/*
 * The daemon's log. See log.h.
 *
 * Each line is built on the stack and written with a single write(), so lines from different
 * threads and processes never interleave.
 */
#include "base/log.h"

#include <errno.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/limits/daemon.h"
#include "base/mem.h"

static _Atomic int log_threshold = LOG_LEVEL_INFO;
static _Atomic unsigned long log_lost; /* dropped lines that have not been reported yet */
static _Atomic bool log_torn;          /* the last line was written only in part */
static const char *const log_names[] = {"debug", "info", "warn", "error"};

void log_set_level(enum log_level level)
{
	log_threshold = (int)level;
}

enum log_level log_get_level(void)
{
	return (enum log_level)log_threshold;
}

int log_level_parse(const char *name, enum log_level *ret)
{
	for (size_t i = 0; i < ARRAY_LEN(log_names); i++) {
		if (strcasecmp(name, log_names[i]) == 0) {
			*ret = (enum log_level)i;
			return 0;
		}
	}
	if (strcasecmp(name, "warning") == 0)
		*ret = LOG_LEVEL_WARN;
	else if (strcasecmp(name, "trace") == 0)
		*ret = LOG_LEVEL_DEBUG;
	else if (strcasecmp(name, "fatal") == 0 || strcasecmp(name, "panic") == 0)
		*ret = LOG_LEVEL_ERROR;
	else
		return -EINVAL;
	return 0;
}

/* Appends `text` with escapes and returns the new length. `size` excludes the closing quote. */
static size_t log_quote(char *line, size_t len, size_t size, const char *text)
{
	for (const char *s = text; *s && len + 4 < size; s++) {
		if (*s == '"' || *s == '\\') {
			line[len++] = '\\';
			line[len++] = *s;
		} else if (*s == '\n') {
			line[len++] = '\\';
			line[len++] = 'n';
		} else if ((unsigned char)*s < 0x20 || *s == 0x7f) {
			line[len++] = '?';
		} else {
			line[len++] = *s;
		}
	}
	return len;
}

/* Returns false if the line was not written completely. */
static bool log_write(enum log_level level, const char *text)
{
	char line[LIMIT_LOG_LINE + 128], when[TIME_TEXT_MAX];
	bool torn = atomic_exchange(&log_torn, false);
	size_t len;
	ssize_t n;

	time_format(clock_wall_ns(), when);
	len = (size_t)snprintf(line, sizeof line, "%stime=\"%s\" level=%s msg=\"", torn ? "\n" : "",
			       when, log_names[level]);
	len = log_quote(line, len, sizeof line - 2, text);
	line[len++] = '"';
	line[len++] = '\n';
	do
		n = write(STDERR_FILENO, line, len);
	while (n < 0 && errno == EINTR);
	if (n == (ssize_t)len)
		return true;
	/* Make the next line start with a newline. */
	if (n > 0 || torn)
		log_torn = true;
	return false;
}

/* Reports how many lines were dropped. Returns false if the log is still not writable. */
static bool log_report_lost(void)
{
	unsigned long lost = atomic_exchange(&log_lost, 0);
	char text[128];

	if (!lost)
		return true;
	(void)snprintf(text, sizeof text,
		       "%lu lines are missing here: the log could not be written", lost);
	if (log_write(LOG_LEVEL_WARN, text))
		return true;
	log_lost += lost;
	return false;
}

void log_line(enum log_level level, const char *fmt, ...)
{
	char text[LIMIT_LOG_LINE];
	va_list args;
	int n;

	if ((int)level < log_threshold)
		return;
	va_start(args, fmt);
	n = vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	if (n < 0)
		return;
	if (!log_report_lost() || !log_write(level, text))
		log_lost++;
}
