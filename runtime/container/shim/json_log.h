/*
 * The json-file log writer.
 *
 * It writes a container's output in Docker's json-file format: one record per line, with long lines
 * split into 16 KiB pieces, and files rotated by size. The shim is its only user.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/limits/container.h"

/* A log file, shared by stdout and stderr. */
struct json_log {
	int fd; /* -1: output is discarded */
	char *path;
	int64_t size;     /* bytes in the current file */
	int64_t max_size; /* bytes; 0: never rotate */
	int max_file;     /* files to keep, including the current one */
	char *attrs;      /* JSON object added to each record, or NULL; set it after opening */
	struct buf out;   /* the records of one read, written together */
	uint64_t lost;    /* failed writes, for example on a full disk */
};

/* The line buffer of one stream. */
struct json_stream {
	const char *name;            /* "stdout", "stderr" */
	char piece[LIMIT_LOG_PIECE]; /* data since the last newline */
	size_t n;
	bool partial;             /* pieces of this line have already been written */
	int64_t partial_since_ns; /* time of the first piece, which all pieces share */
};

/* Opens or creates the file (0640). If `path` is NULL, output is discarded. */
int json_log_open(struct json_log *l, const char *path, int64_t max_size, int max_file,
		  struct err *e);
void json_log_close(struct json_log *l);

/*
 * Logs output that was read at wall-clock time `now_ns`. On a full disk, whole records are dropped.
 */
void json_log_add(struct json_log *l, struct json_stream *s, const char *p, size_t n,
		  int64_t now_ns);
/* Flushes an unterminated last line without adding a newline, as Docker does. */
void json_log_end(struct json_log *l, struct json_stream *s, int64_t now_ns);

/* Appends one record, {"log":"...","stream":"...","time":"..."}, to `b`. Exported for tests. */
void json_log_line(struct buf *b, const char *stream, const char *p, size_t n, bool newline,
		   int64_t wall_ns);
