/*
 * Appending to and reading the local audit files. See journal.h.
 */
#include "api/audit/journal.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/mem.h"
#include "base/time/retention.h"
#include "model/audit/shares.h"

#define LINE_START "{\"ID\":\"" /* so that a record can be skipped without parsing it */

void journal_init(struct journal *j, const char *dir, const char *name, size_t file_max)
{
	*j = (struct journal){.dir = xstrdup(dir),
			      .paths = {[JOURNAL_RETAINED] = xasprintf("%s/%s.log.2", dir, name),
					[JOURNAL_PREVIOUS] = xasprintf("%s/%s.log.1", dir, name),
					[JOURNAL_CURRENT] = xasprintf("%s/%s.log", dir, name)},
			      .file_max = retention_bytes(file_max)};
}

void journal_done(struct journal *j)
{
	free(j->dir);
	for (size_t i = 0; i < JOURNAL_FILES; i++)
		free(j->paths[i]);
}

/* Retaining */

/*
 * Copies a string member of the current record, given the text that precedes its value. Parsing a
 * whole file would block the event loop. A value cannot imitate `key`, since its quotes are
 * escaped.
 */
static char *line_member(const struct journal_reader *r, const char *key,
			 char ret[LIMIT_AUDIT_NAME + 1])
{
	const char *at = memmem(r->line, r->line_len, key, strlen(key));
	size_t n = 0;

	if (!at)
		return NULL;
	for (at += strlen(key); n < LIMIT_AUDIT_NAME && at[n] != '"' && at[n] != '\n'; n++)
		ret[n] = at[n];
	ret[n] = '\0';
	return ret;
}

static uint64_t line_account(const struct journal *j, const struct journal_reader *r)
{
	static const char changes[] = ",\"Changes\":[";
	char text[LIMIT_AUDIT_NAME + 1] = "";
	struct caller c = {0};

	(void)line_member(r, "{\"Kind\":\"", text);
	while (c.kind < CALLER_OIDC && strcmp(text, caller_kind_text(c.kind)) != 0)
		c.kind++;
	c.name = line_member(r, ",\"Name\":\"", text);
	if (!c.name && (c.kind != CALLER_ANONYMOUS || !j->all_classes))
		c.address = line_member(r, ",\"Address\":\"", text);
	return audit_account(&c, memmem(r->line, r->line_len, changes, strlen(changes)) != NULL);
}

/* Fills `ret` with the fair shares of the records that precede the current file. */
static void retained_select(const struct journal *j, struct buf *ret)
{
	const struct audit_period period = audit_period_at(clock_wall_ns());
	LIST_OF(struct audit_charge) charges = {0};
	struct journal_reader r;
	size_t total = 0;

	journal_reader_open(&r, j);
	journal_seek(&r, j->consumed);
	while (journal_next(&r) && r.at.file < r.first + JOURNAL_CURRENT) {
		*LIST_ADD(&charges) =
			(struct audit_charge){.account = line_account(j, &r),
					      .size = (uint32_t)r.line_len + 1,
					      .expired = !audit_period_has(&period, r.id)};
		total += r.line_len + 1;
	}
	audit_shares_trim(charges.v, charges.n, total - MIN_OF(total, ret->max));
	journal_seek(&r, j->consumed);
	for (size_t i = 0; i < charges.n && journal_next(&r); i++)
		if (!charges.v[i].dropped)
			(void)buf_add(ret, r.line, r.line_len + 1);
	journal_reader_close(&r);
	free(charges.v);
}

/* Appending */

/* Returns a descriptor of the current file, or -errno. */
static int current_open(const struct journal *j)
{
	const int flags = O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC;
	int fd = open(j->paths[JOURNAL_CURRENT], flags, 0600);

	if (fd < 0 && errno == ENOENT && mkdir(j->dir, 0700) == 0)
		fd = open(j->paths[JOURNAL_CURRENT], flags, 0600);
	return fd < 0 ? -errno : fd;
}

static int journal_rotate(struct journal *j)
{
	auto_buf retained = BUF_INIT(j->file_max / 2);
	const char *path = j->paths[JOURNAL_RETAINED];

	retained_select(j, &retained);
	if (retained.len == 0) {
		(void)unlink(path);
	} else if (file_write_unsynced(AT_FDCWD, path, retained.p, retained.len, 0600) < 0) {
		(void)unlink(j->paths[JOURNAL_PREVIOUS]); /* the disk may be full */
		(void)file_write_unsynced(AT_FDCWD, path, retained.p, retained.len, 0600);
	}
	/* Renaming over an existing file would make ext4 write the current one out first. */
	(void)unlink(j->paths[JOURNAL_PREVIOUS]);
	if (rename(j->paths[JOURNAL_CURRENT], j->paths[JOURNAL_PREVIOUS]) < 0)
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
	*r = (struct journal_reader){.at = {.file = j->rotations, .retained = true},
				     .first = j->rotations};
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
	if (to.file < r->first || (to.file == r->first && !to.retained))
		to = (struct journal_position){.file = r->first, .retained = true};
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
	return audit_id_class(r->id) < AUDIT_CLASSES;
}

static void file_skip(struct journal_reader *r, int error)
{
	size_t file = (size_t)(r->at.file - r->first);

	if (r->failure.code == 0) {
		(void)err_code(&r->failure, error, "cannot read the audit log %s", r->paths[file]);
		r->failed_at = r->at;
	}
	journal_seek(r, (struct journal_position){r->at.file, r->sizes[file], r->at.retained});
}

bool journal_next(struct journal_reader *r)
{
	for (;;) {
		int rc = line_next(r);

		if (rc < 0)
			file_skip(r, rc);
		if (rc > 0 && line_identify(r))
			return true;
		if (rc <= 0 && r->at.file == r->first + JOURNAL_CURRENT)
			return false;
		if (rc <= 0)
			journal_seek(r, (struct journal_position){.file = r->at.file + 1});
	}
}

int journal_record(const struct journal_reader *r, struct audit_record *ret)
{
	return json_read(&audit_record_table, r->line, r->line_len, ret, NULL);
}
