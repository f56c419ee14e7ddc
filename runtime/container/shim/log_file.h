/*
 * A container's log file, with rotation and compression.
 *
 * The current file is FILE. Rotated ones are FILE.1, FILE.2 and so on, from new to old, and get the
 * suffix .gz once they are compressed. Compression runs in a helper process (log_helper.h), one
 * file at a time, and never delays writing. Only the shim renames files.
 *
 * A file's *generation* is the number of rotations before it, which tells a reader whether it has
 * missed a file. It is in an extended attribute, which the first file does not need.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"

struct log_file {
	int fd;           /* -1 if there is no log, or the file cannot be opened */
	char *path;       /* NULL if there is no log */
	int64_t size;     /* bytes in the current file */
	int64_t max_size; /* bytes; 0: never rotate */
	int max_file;     /* files to keep, including the current one */
	int helper;       /* the binary that compresses, which is not owned; -1: no compression */
	pid_t compressor; /* 0 if none is running */
	int compressing;  /* the current number of the file that it reads */
	uint64_t generation; /* of the current file, once this run has rotated one */
};

/* Returns an open file's generation, or 0 if it has none or the file system cannot store it. */
uint64_t log_file_generation(int fd);
/* Opens or creates the file (0640). `path` may be NULL. */
int log_file_open(struct log_file *f, const char *path, int64_t max_size, int max_file,
		  struct err *e);
/* Closes the file. A compression in progress is abandoned, and repeated in the next run. */
void log_file_close(struct log_file *f);
/* Appends all of the data or none of it. Returns 0 or -errno. */
int log_file_write(struct log_file *f, const void *p, size_t n);
void log_file_rotate(struct log_file *f);
/*
 * Compresses rotated files from now on, starting with those that an earlier run has left. A
 * `helper` of -1 stops compression.
 */
void log_file_compress_with(struct log_file *f, int helper);
/* Handles the exit of any child process. */
void log_file_reaped(struct log_file *f, pid_t pid, int status);
