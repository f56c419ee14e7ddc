/*
 * The driver that appends the daemon's audit stream to a file. Containers cannot use it.
 *
 * A full file becomes PATH.1, and that becomes PATH.2. Another program may also rename, remove or
 * truncate the file at any time.
 */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/file.h"
#include "runtime/logging/sink.h"

static const struct shim_log_config *file_rotation;

static void file_init(const struct receiver *r)
{
	file_rotation = container_of(r->config, const struct shim_log_config, forward);
}

static void file_encode(const struct receiver *r, const struct log_message *m, const char *text,
			struct buf *out)
{
	(void)buf_add(out, text, m->len);
	(void)buf_addc(out, '\n');
}

static char *file_numbered(const char *path, int64_t number)
{
	return number ? xasprintf("%s.%lld", path, (long long)number) : xstrdup(path);
}

/* Moves files only up to the first free number, so that retrying after a failure deletes none. */
static int file_rotate(const char *path, struct err *e)
{
	int64_t number = 1;

	for (; number < file_rotation->max_file - 1; number++) {
		auto_free char *name = file_numbered(path, number);

		if (access(name, F_OK) < 0)
			break;
	}
	for (; number > 0; number--) {
		auto_free char *from = file_numbered(path, number - 1);
		auto_free char *to = file_numbered(path, number);

		if (rename(from, to) < 0)
			return err_sys(e, "cannot rename %s", from);
	}
	return 0;
}

/* Leaves the file open that has the path and space for `n` bytes. */
static int file_prepare(struct receiver *r, size_t n, struct err *e)
{
	const int64_t max = file_rotation->max_size;
	struct stat named, opened;

	if (fstat(r->fd, &opened) == 0 && lstat(r->name, &named) == 0 &&
	    named.st_ino == opened.st_ino && named.st_dev == opened.st_dev) {
		if (max <= 0 || opened.st_size == 0 || opened.st_size + (off_t)n <= max)
			return 0;
		if (file_rotate(r->name, e) < 0)
			return e->code;
	}
	receiver_disconnect(r);
	return receiver_connect(r, e);
}

static int file_send(struct receiver *r, const void *p, size_t n, struct err *e)
{
	int rc = file_prepare(r, n, e);
	char last = '\n';
	off_t size;

	if (rc < 0)
		return rc;
	size = lseek(r->fd, 0, SEEK_END);
	/* A power failure may have cut the last line short. */
	if (size > 0 && pread(r->fd, &last, 1, size - 1) == 1 && last != '\n')
		rc = file_write_fd(r->fd, "\n", 1);
	if (rc == 0)
		rc = file_write_fd(r->fd, p, n);
	if (rc < 0 && ftruncate(r->fd, size) < 0)
		return err_set(e, rc, "%s; its last line may be incomplete", strerror(-rc));
	return rc < 0 ? err_set(e, rc, "%s", strerror(-rc)) : 0;
}

const struct log_sink sink_file = {
	.name = "file", .init = file_init, .encode = file_encode, .send = file_send};
