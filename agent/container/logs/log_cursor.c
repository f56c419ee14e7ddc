/*
 * A read position in a container's log files. See log_cursor.h.
 *
 * A rotation renames the files one by one, so at any moment one number may be missing.
 */
#include "agent/container/logs/log_cursor.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <zlib.h>

#include "base/limits/engine.h"
#include "base/mem.h"
#include "runtime/container/shim/log_helper.h"

#define SCAN (64u << 10) /* bytes read at once when counting lines */
#define ROTATED_TRIES 8  /* attempts to open a file during rotation */
#define NO_PART ((struct log_part){.fd = -1})

/* ---- Finding files ---- */

static int part_file_open(const char *base, int number, bool compressed)
{
	auto_free char *path =
		number ? xasprintf("%s.%d%s", base, number, compressed ? LOG_GZIP_SUFFIX : "")
		       : xstrdup(base);

	return open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
}

static struct log_part part_open_as(struct log_cursor *c, int number, bool compressed)
{
	auto_close int fd = part_file_open(c->path, number, compressed);
	struct log_part part = {.compressed = compressed};
	struct log_gzip_header header;
	struct stat st;

	if (fd < 0 && errno == ENOENT && c->moved)
		fd = part_file_open(c->moved, number, compressed);
	if (fd < 0 || fstat(fd, &st) < 0) {
		if (errno != ENOENT)
			c->skipped = -errno;
		return NO_PART;
	}
	if (compressed && pread(fd, &header, sizeof header, 0) == sizeof header)
		memcpy(&part.origin, header.origin.inode, sizeof part.origin);
	part.inode = st.st_ino;
	part.fd = TAKE_FD(fd);
	return part;
}

/* The original is removed only after its compressed copy exists, so try it first. */
static struct log_part part_open(struct log_cursor *c, int number)
{
	struct log_part part = part_open_as(c, number, false);

	return part.fd < 0 && number ? part_open_as(c, number, true) : part;
}

/* Opens the first file from `*number` on, and sets that to its number. */
static struct log_part part_open_from(struct log_cursor *c, int *number)
{
	struct log_part part = part_open(c, *number);

	return part.fd < 0 ? part_open(c, ++*number) : part;
}

/* An open file's inode number cannot have been reused by a newer file. */
static bool part_is_ours(const struct log_cursor *c, const struct log_part *other)
{
	return c->part.fd >= 0 && (other->inode == c->part.inode ||
				   (!c->part.compressed && other->origin == c->part.inode));
}

/* Returns the number that the cursor's file has now, or -ENOENT if it has been deleted. */
static int cursor_number(struct log_cursor *c)
{
	for (int number = 0; number < LIMIT_LOG_FILES; number++) {
		struct log_part part = part_open_from(c, &number);

		if (part.fd < 0)
			break;
		close(part.fd);
		if (part_is_ours(c, &part))
			return number;
	}
	return -ENOENT;
}

static struct log_part part_open_oldest(struct log_cursor *c)
{
	struct log_part oldest = NO_PART;

	for (int number = 0; number < LIMIT_LOG_FILES; number++) {
		struct log_part part = part_open_from(c, &number);

		if (part.fd < 0)
			break;
		fd_close_at(&oldest.fd);
		oldest = part;
	}
	return oldest;
}

static void cursor_set_part(struct log_cursor *c, struct log_part part)
{
	if (c->gzip)
		(void)gzclose(TAKE_PTR(c->gzip)); /* which closes the descriptor */
	else
		fd_close_at(&c->part.fd);
	c->part = part;
	c->at = 0;
	c->drained = false;
}

/* ---- Reading one file ---- */

/* A damaged compressed file ends early, so that the newer files can still be read. */
static ssize_t cursor_read_part(struct log_cursor *c, char *p, size_t n)
{
	ssize_t got;

	if (c->part.fd < 0)
		return 0;
	if (!c->part.compressed) {
		got = pread(c->part.fd, p, n, c->at);
		if (got < 0)
			return -errno;
	} else {
		int status;

		if (!c->gzip)
			c->gzip = gzdopen(c->part.fd, "r");
		if (!c->gzip)
			return -ENOMEM;
		got = gzseek(c->gzip, c->at, SEEK_SET) < 0 ? 0
							   : gzread(c->gzip, p, (unsigned int)n);
		got = MAX_OF(got, 0);
		(void)gzerror(c->gzip, &status);
		if (status != Z_OK || gzdirect(c->gzip))
			c->skipped = -EBADMSG;
	}
	c->at += got;
	return got;
}

/* Moves forward past `lines` lines, or to the end of the file. Returns how many it has passed. */
static int64_t cursor_skip(struct log_cursor *c, int64_t lines)
{
	auto_free char *piece = xmalloc(SCAN);
	int64_t seen = 0;
	ssize_t n;

	while (seen < lines && (n = cursor_read_part(c, piece, SCAN)) > 0) {
		const char *at = piece, *end = piece + n;

		while (seen < lines && (at = memchr(at, '\n', (size_t)(end - at)))) {
			at++;
			seen++;
		}
		if (at)
			c->at -= end - at;
	}
	return seen;
}

/* Moves to the file's last `lines` lines. Returns their number, which is less if it has fewer. */
static int64_t cursor_tail(struct log_cursor *c, int64_t lines)
{
	auto_free char *piece = NULL;
	int64_t seen = 0, end;

	if (c->part.compressed) { /* it cannot be read backwards */
		seen = cursor_skip(c, INT64_MAX);
		c->at = 0;
		return seen - cursor_skip(c, seen - lines);
	}
	end = lseek(c->part.fd, 0, SEEK_END);
	if (lines == 0) {
		c->at = MAX_OF(end, 0);
		return 0;
	}
	piece = xmalloc(SCAN);
	for (int64_t at = end; at > 0;) {
		int64_t from = MAX_OF(at - (int64_t)SCAN, (int64_t)0);
		ssize_t n = pread(c->part.fd, piece, (size_t)(at - from), from);

		if (n <= 0)
			break;
		for (ssize_t i = n; i-- > 0;) {
			/* The newline at the very end belongs to the last line. */
			if (piece[i] == '\n' && from + i + 1 != end && ++seen == lines) {
				c->at = from + i + 1;
				return lines;
			}
		}
		at = from;
	}
	return end > 0 ? seen + 1 : 0;
}

/* ---- The whole log ---- */

void log_cursor_init(struct log_cursor *c, const char *path)
{
	*c = (struct log_cursor){.path = xstrdup(path), .part = NO_PART};
}

void log_cursor_done(struct log_cursor *c)
{
	cursor_set_part(c, NO_PART);
	free(TAKE_PTR(c->path));
	free(TAKE_PTR(c->moved));
}

int64_t log_cursor_start(struct log_cursor *c, int64_t tail)
{
	int64_t found = 0;

	if (tail < 0) {
		cursor_set_part(c, part_open_oldest(c));
		return 0;
	}
	for (int number = 0; number < LIMIT_LOG_FILES; number++) {
		struct log_part part = part_open_from(c, &number);

		if (part.fd < 0) /* no more files: begin with the oldest */
			break;
		if (part_is_ours(c, &part)) {
			close(part.fd); /* rotated in the meantime, and already counted */
			continue;
		}
		cursor_set_part(c, part);
		found += cursor_tail(c, tail - found);
		if (found == tail)
			break;
	}
	return found;
}

/* Starts over if the current file is shorter than what was read. Returns whether it is. */
static bool cursor_rewind_truncated(struct log_cursor *c)
{
	struct stat st;

	if (fstat(c->part.fd, &st) < 0 || st.st_size >= c->at)
		return false;
	c->at = 0;
	return true;
}

/* Handles the end of a file. Returns whether there is more to read, in it or in the next one. */
static bool cursor_next_file(struct log_cursor *c)
{
	if (c->part.fd < 0) {
		cursor_set_part(c, part_open_oldest(c));
		return c->part.fd >= 0;
	}
	for (int i = 0; i < ROTATED_TRIES; i++) {
		int number = cursor_number(c);
		struct log_part next;

		if (number == 0)
			return cursor_rewind_truncated(c);
		/* First read any lines written between our last read and the rotation. */
		if (!c->drained) {
			c->drained = true;
			return true;
		}
		next = number < 0 ? part_open_oldest(c) : part_open(c, number - 1);
		if (next.fd >= 0 && !part_is_ours(c, &next) && cursor_number(c) == number) {
			cursor_set_part(c, next);
			return true;
		}
		fd_close_at(&next.fd); /* rotated again in the meantime */
	}
	return false;
}

ssize_t log_cursor_read(struct log_cursor *c, char *p, size_t n)
{
	ssize_t got;

	do
		got = cursor_read_part(c, p, n);
	while (got == 0 && cursor_next_file(c));
	return got;
}
