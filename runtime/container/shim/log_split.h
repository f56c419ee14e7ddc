/*
 * Splitting a container's output into log messages.
 *
 * A message is a line without its newline. As in Docker, a line of LIMIT_LOG_PIECE bytes or more,
 * and a last line without a newline, become partial messages, which receivers can join again.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits/container.h"

struct log_message {
	int64_t time_ns;  /* wall clock; all parts of a line have the time of the first */
	uint32_t len;     /* bytes of the text */
	uint32_t ordinal; /* counts the parts of a line from 1; 0 for a whole line */
	uint32_t line;    /* for a partial message: counts the stream's split lines */
	bool is_stderr;
	bool ends_line; /* a newline followed the text */
};

typedef void (*log_consumer)(void *arg, const struct log_message *m, const char *text);

/* The state of stdout or stderr. */
struct log_stream {
	bool is_stderr;
	uint32_t parts;   /* messages that the current line has already produced */
	uint32_t line;    /* split lines so far */
	int64_t since_ns; /* the time of the current line's first part */
	size_t n;
	char piece[LIMIT_LOG_PIECE]; /* data since the last message */
};

/* Passes on the messages that are completed by output read at wall-clock time `now_ns`. */
void log_split(struct log_stream *s, const char *p, size_t n, int64_t now_ns, log_consumer put,
	       void *arg);
/* Passes on an unterminated last line. */
void log_split_end(struct log_stream *s, int64_t now_ns, log_consumer put, void *arg);
