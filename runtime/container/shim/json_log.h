/*
 * The writer of log files.
 *
 * It writes messages in Docker's json-file format, one record per line. The driver `local` and the
 * cache of forwarding drivers use the same format, so that one reader serves all drivers.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "runtime/container/shim/log_file.h"
#include "runtime/container/shim/log_split.h"

/* A log, shared by stdout and stderr. */
struct json_log {
	struct log_file file;
	char *attrs;     /* JSON object added to each record, or NULL; set it after opening */
	struct buf out;  /* records that are written together */
	uint64_t queued; /* their number */
	/* What follows the text in a record. The messages of one read share it. */
	struct buf tail;
	int64_t tail_ns;
	bool tail_is_stderr;
	uint64_t lost;  /* records that could not be written, for example on a full disk */
	int lost_error; /* the last such failure, as -errno */
};

/* Opens the log like log_file_open(). If `path` is NULL, messages are discarded. */
int json_log_open(struct json_log *l, const char *path, int64_t max_size, int max_file,
		  struct err *e);
void json_log_close(struct json_log *l);
/* Adds a record, which is written by the next json_log_flush() at the latest. */
void json_log_put(struct json_log *l, const struct log_message *m, const char *text);
void json_log_flush(struct json_log *l);

/* Appends the contents of a JSON string. Invalid UTF-8 becomes U+FFFD, as in Go. */
void json_log_escape(struct buf *b, const char *text, size_t n);
