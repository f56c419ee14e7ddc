/*
 * The daemon's log.
 *
 * Each event is one logfmt line on standard error. Only the code that finally handles an error logs
 * it; library code returns errors instead.
 */
#pragma once

enum log_level { LOG_LEVEL_DEBUG, LOG_LEVEL_INFO, LOG_LEVEL_WARN, LOG_LEVEL_ERROR };

/* Drops lines below `level`. The default is LOG_LEVEL_INFO. */
void log_set_level(enum log_level level);
enum log_level log_get_level(void);
/* Parses debug, info, warn, warning, error or fatal. Returns 0 or -EINVAL. */
int log_level_parse(const char *name, enum log_level *ret);

/*
 * Writes one line, with newlines escaped and other control characters replaced. Thread-safe. Lines
 * that cannot be written, for example on a full disk, are counted and reported once writing
 * succeeds.
 */
void log_line(enum log_level level, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* Does not evaluate its arguments unless debug logging is on. */
#define log_debug(...)                                          \
	do {                                                    \
		if (log_get_level() == LOG_LEVEL_DEBUG)         \
			log_line(LOG_LEVEL_DEBUG, __VA_ARGS__); \
	} while (0)
#define log_info(...) log_line(LOG_LEVEL_INFO, __VA_ARGS__)
#define log_warn(...) log_line(LOG_LEVEL_WARN, __VA_ARGS__)
#define log_error(...) log_line(LOG_LEVEL_ERROR, __VA_ARGS__)
