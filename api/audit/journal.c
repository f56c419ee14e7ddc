/*
 * Appending to and reading the local audit files. See journal.h.
 */
#include "api/audit/journal.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/mem.h"

#define LINE_START "{\"ID\":\"" /* so that a record can be skipped without parsing it */

enum { PREVIOUS, CURRENT };

void journal_init(struct journal *j, const char *dir, const char *name, size_t file_max)
{
	*j = (struct journal){.dir = xstrdup(dir),
			      .paths = {[PREVIOUS] = xasprintf("%s/%s.log.1", dir, name),
					[CURRENT] = xasprintf("%s/%s.log", dir, name)},
			      .file_max = file_max};
}

void journal_done(struct journal *j)
{
	free(j->dir);
	free(j->paths[PREVIOUS]);
	free(j->paths[CURRENT]);
}

/* Appending */

/* Returns a descriptor of the current file, or -errno. */
static int current_open(const struct journal *j)
{
	const int flags = O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC;
	int fd = open(j->paths[CURRENT], flags, 0600);

	if (fd < 0 && errno == ENOENT && mkdir(j->dir, 0700) == 0)
		fd = open(j->paths[CURRENT], flags, 0600);
	return fd < 0 ? -errno : fd;
}

static int journal_rotate(struct journal *j)
{
	/* Renaming over an existing file would make ext4 write the current one out first. */
	(void)unlink(j->paths[PREVIOUS]);
	if (rename(j->paths[CURRENT], j->paths[PREVIOUS]) < 0)
		return -errno;
	j->rotations++;
	return 0;
}

/* Ends a line that a power failure or a full disk has cut short, so that it spoils no other. */
static int line_end(int fd, off_t size)
{
	char last = '\n';

	if (size > 0 && pread(fd, &last, 1, size - 1) < 0)
		return -errno;
	return last == '\n' ? 0 : file_write_fd(fd, "\n", 1);
}

/* Returns 0, 1 if the line does not fit, or -errno. */
static int current_append(struct journal *j, const struct buf *line)
{
	auto_close int fd = current_open(j);
	struct stat st;
	int rc;

	if (fd < 0)
		return fd;
	if (fstat(fd, &st) < 0)
		return -errno;
	if (st.st_size > 0 && (size_t)st.st_size + line->len >= j->file_max)
		return 1;
	rc = j->intact ? 0 : line_end(fd, st.st_size);
	if (rc == 0)
		rc = file_write_fd(fd, line->p, line->len);
	j->intact = rc == 0;
	return rc;
}

int journal_append(struct journal *j, const struct buf *line)
{
	int rc = current_append(j, line);

	if (rc <= 0)
		return rc;
	rc = journal_rotate(j);
	return rc < 0 ? rc : current_append(j, line);
}

/* Reading */

/* Returns a descriptor or -errno. It does not wait if somebody has put a FIFO there. */
static int file_open(const char *path, off_t *ret_size)
{
	auto_close int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	struct stat st;

	if (fd < 0 || fstat(fd, &st) < 0)
		return -errno;
	if (!S_ISREG(st.st_mode))
		return S_ISDIR(st.st_mode) ? -EISDIR : -EINVAL;
	*ret_size = st.st_size;
	return TAKE_FD(fd);
}

void journal_reader_open(struct journal_reader *r, const struct journal *j)
{
	*r = (struct journal_reader){.at.file = j->rotations, .first = j->rotations};
	for (size_t i = 0; i < ARRAY_LEN(r->fds); i++) {
		r->paths[i] = xstrdup(j->paths[i]);
		r->fds[i] = file_open(j->paths[i], &r->sizes[i]);
	}
}

void journal_reader_close(struct journal_reader *r)
{
	for (size_t i = 0; i < ARRAY_LEN(r->fds); i++) {
		fd_close_at(&r->fds[i]);
		free(TAKE_PTR(r->paths[i]));
	}
}

void journal_seek(struct journal_reader *r, struct journal_position to)
{
	if (to.file < r->first)
		to = (struct journal_position){.file = r->first};
	if (to.offset > r->sizes[to.file - r->first]) /* somebody has truncated the file */
		to.offset = 0;
	r->at = to;
	r->chunk_at = r->chunk_len = 0;
}

static void reader_consume(struct journal_reader *r, size_t n)
{
	r->at.offset += (off_t)n;
	r->chunk_at += n;
	r->chunk_len -= n;
}

/* Advances to the next whole line of the file at `at`. Returns 1, 0 at its end, or -errno. */
static int line_next(struct journal_reader *r)
{
	size_t file = (size_t)(r->at.file - r->first);
	const char *end;

	if (r->fds[file] < 0)
		return r->fds[file] == -ENOENT ? 0 : r->fds[file];
	while (!(end = memchr(r->chunk + r->chunk_at, '\n', r->chunk_len))) {
		size_t left;
		ssize_t n;

		if (r->chunk_len == sizeof r->chunk) /* too long to be a record */
			reader_consume(r, r->chunk_len);
		left = (size_t)(r->sizes[file] - r->at.offset);
		if (left == r->chunk_len)
			return 0;
		n = pread(r->fds[file], r->chunk, MIN_OF(left, sizeof r->chunk), r->at.offset);
		if (n < 0)
			return -errno;
		if ((size_t)n <= r->chunk_len) /* truncated since it was opened */
			return 0;
		r->chunk_at = 0;
		r->chunk_len = (size_t)n;
	}
	r->line = r->chunk + r->chunk_at;
	r->line_len = (size_t)(end - r->line);
	reader_consume(r, r->line_len + 1);
	return 1;
}

static bool line_identify(struct journal_reader *r)
{
	size_t start = strlen(LINE_START);

	if (r->line_len <= start + AUDIT_ID_LEN || memcmp(r->line, LINE_START, start) != 0 ||
	    r->line[r->line_len - 1] != '}')
		return false;
	memcpy(r->id, r->line + start, AUDIT_ID_LEN);
	return audit_id_class(r->id) < AUDIT_LOCAL_CLASSES;
}

static void file_skip(struct journal_reader *r, int error)
{
	size_t file = (size_t)(r->at.file - r->first);

	if (r->failure.code == 0) {
		(void)err_code(&r->failure, error, "cannot read the audit log %s", r->paths[file]);
		r->failed_at = r->at;
	}
	journal_seek(r, (struct journal_position){r->at.file, r->sizes[file]});
}

bool journal_next(struct journal_reader *r)
{
	for (;;) {
		int rc = line_next(r);

		if (rc < 0)
			file_skip(r, rc);
		if (rc > 0 && line_identify(r))
			return true;
		if (rc <= 0 && r->at.file != r->first)
			return false;
		if (rc <= 0)
			journal_seek(r, (struct journal_position){.file = r->first + 1});
	}
}

int journal_record(const struct journal_reader *r, struct audit_record *ret)
{
	return json_read(&audit_record_table, r->line, r->line_len, ret, NULL);
}
