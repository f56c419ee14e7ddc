/*
 * A read position in a container's log files.
 *
 * The cursor goes from the oldest file to the current one while the shim rotates and compresses
 * them (runtime/container/shim/log_file.h). Its functions block, so call them on the thread pool.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* One open file. */
struct log_part {
	int fd; /* -1: none */
	bool compressed;
	uint64_t inode;
	uint64_t origin; /* if it is compressed, the inode of the file that it has replaced */
};

struct log_cursor {
	char *path;  /* of the current file */
	char *moved; /* its path once its directory is archived, or NULL; the cursor owns it */
	struct log_part part;
	struct gzFile_s *gzip; /* decompresses `part`; NULL before the first read */
	int64_t at;            /* the offset in the uncompressed data */
	bool drained;          /* `part` was read once more after it had been rotated */
	int skipped;           /* -errno of a file that could not be opened or decompressed */
};

void log_cursor_init(struct log_cursor *c, const char *path);
void log_cursor_done(struct log_cursor *c);
/*
 * Moves to the last `tail` lines and returns their number, which is less if the log has fewer. If
 * `tail` is negative, it moves to the beginning and returns 0.
 */
int64_t log_cursor_start(struct log_cursor *c, int64_t tail);
/* Reads up to `n` bytes. Returns their number, 0 at the end of the log so far, or -errno. */
ssize_t log_cursor_read(struct log_cursor *c, char *p, size_t n);
