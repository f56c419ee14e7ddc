/*
 * Writing an archive to a file or to standard output, and uploading one.
 *
 * A file is renamed into place only when it is complete.
 */
#pragma once

#include "cli/cli.h"

struct archive_file {
	const char *path; /* NULL for standard output */
	char *part;       /* temporary file, renamed to `path` on success */
	int fd;
};

/*
 * Opens `path`, which must outlive `o`. A special file, such as /dev/null or a pipe, is written
 * directly. Call archive_file_close() even after a failure.
 */
int archive_file_open(struct archive_file *o, const char *path, struct err *e);
/* Keeps the file if `rc` is 0, and removes it otherwise. Returns `rc` or its own error. */
int archive_file_close(struct archive_file *o, int rc, struct err *e);

/* Uploads the archive `input` (NULL for standard input) and prints the daemon's messages. */
int archive_send(struct cli *c, const char *path, const char *input, bool quiet, struct err *e);
