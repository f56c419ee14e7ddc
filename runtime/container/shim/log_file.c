/*
 * A container's log file, with rotation and compression. See log_file.h.
 */
#include "runtime/container/shim/log_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/file.h"
#include "base/mem.h"
#include "runtime/container/shim/log_helper.h"

#define OPEN_FLAGS (O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NOFOLLOW)
#define NEXT ".next"              /* the replacement of the only file */
#define UNFINISHED ".compressing" /* the compressor's output */
#define GENERATION "user.shoal.generation"

uint64_t log_file_generation(int fd)
{
	uint64_t n;

	return fgetxattr(fd, GENERATION, &n, sizeof n) == sizeof n ? n : 0;
}

static void generation_set(int fd, uint64_t n)
{
	if (fd >= 0 && n)
		(void)fsetxattr(fd, GENERATION, &n, sizeof n, 0);
}

/* The caller frees the result. */
static char *log_file_name(const struct log_file *f, int number, const char *suffix)
{
	return number ? xasprintf("%s.%d%s", f->path, number, suffix)
		      : xasprintf("%s%s", f->path, suffix);
}

static void log_file_unlink(const struct log_file *f, int number, const char *suffix)
{
	auto_free char *name = log_file_name(f, number, suffix);

	(void)unlink(name);
}

/* ---- Compression ---- */

static void compress_abandon(struct log_file *f)
{
	log_helper_kill(&f->compressor);
	log_file_unlink(f, 0, UNFINISHED);
}

/* Starts on the newest uncompressed file. After a failure, the next rotation tries again. */
static void compress_next(struct log_file *f)
{
	auto_free char *to = NULL;
	auto_close int in = -1;
	auto_close int out = -1;
	pid_t pid;

	if (f->helper < 0 || f->compressor)
		return;
	for (int i = 1; in < 0 && i < f->max_file; i++) {
		auto_free char *from = log_file_name(f, i, "");

		in = open(from, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
		f->compressing = i;
	}
	if (in < 0)
		return;
	to = log_file_name(f, 0, UNFINISHED);
	out = open(to, OPEN_FLAGS | O_TRUNC, 0640);
	generation_set(out, log_file_generation(in));
	pid = out < 0 ? -1 : log_helper_spawn(f->helper, "compress", in, out);
	f->compressor = MAX_OF(pid, 0);
}

void log_file_compress_with(struct log_file *f, int helper)
{
	f->helper = helper;
	compress_abandon(f);
	compress_next(f);
}

void log_file_reaped(struct log_file *f, pid_t pid, int status)
{
	auto_free char *from = NULL;
	auto_free char *to = NULL;

	if (pid != f->compressor)
		return;
	f->compressor = 0;
	from = log_file_name(f, 0, UNFINISHED);
	to = log_file_name(f, f->compressing, LOG_GZIP_SUFFIX);
	if (status != 0 || rename(from, to) < 0) {
		compress_abandon(f);
		return;
	}
	log_file_unlink(f, f->compressing, "");
	compress_next(f);
}

/* ---- Writing and rotation ---- */

static int log_file_reopen(struct log_file *f)
{
	struct stat st;

	f->fd = open(f->path, OPEN_FLAGS, 0640);
	if (f->fd < 0)
		return -errno;
	generation_set(f->fd, f->generation);
	f->size = fstat(f->fd, &st) == 0 ? st.st_size : 0;
	return 0;
}

int log_file_open(struct log_file *f, const char *path, int64_t max_size, int max_file,
		  struct err *e)
{
	int rc;

	*f = (struct log_file){.fd = -1,
			       .helper = -1,
			       .path = xstrdup(path),
			       .max_size = MAX_OF(max_size, (int64_t)0),
			       .max_file = MAX_OF(max_file, 1)};
	rc = path ? log_file_reopen(f) : 0;
	return rc < 0 ? err_code(e, rc, "cannot open the log file %s", path) : 0;
}

void log_file_close(struct log_file *f)
{
	if (f->compressor)
		compress_abandon(f);
	fd_close_at(&f->fd);
	free(TAKE_PTR(f->path));
}

int log_file_write(struct log_file *f, const void *p, size_t n)
{
	int rc = f->fd < 0 ? log_file_reopen(f) : 0;

	if (rc < 0)
		return rc;
	rc = file_write_fd(f->fd, p, n);
	if (rc < 0) /* Remove a partial record, which would corrupt the next one. */
		(void)!ftruncate(f->fd, f->size);
	else
		f->size += (int64_t)n;
	return rc;
}

/*
 * Rotates with max-file=1 by replacing the file, so that followers can finish reading the old one.
 * Falls back to truncating it if no new file can be created.
 */
static void log_file_start_over(struct log_file *f)
{
	auto_free char *next = log_file_name(f, 0, NEXT);
	auto_close int fd = open(next, OPEN_FLAGS | O_TRUNC, 0640);

	generation_set(fd, f->generation);
	if (fd >= 0 && rename(next, f->path) == 0) {
		fd_close_at(&f->fd);
		f->fd = TAKE_FD(fd);
		f->size = 0;
		return;
	}
	(void)unlink(next);
	f->generation--;
	if (ftruncate(f->fd, 0) == 0)
		f->size = 0;
}

static void log_file_shift(const struct log_file *f, int number, const char *suffix)
{
	auto_free char *from = log_file_name(f, number, suffix);
	auto_free char *to = log_file_name(f, number + 1, suffix);

	(void)rename(from, to);
}

void log_file_rotate(struct log_file *f)
{
	f->generation = (f->generation ? f->generation : log_file_generation(f->fd)) + 1;
	if (f->max_file == 1) {
		log_file_start_over(f);
		return;
	}
	if (f->compressor && ++f->compressing == f->max_file)
		compress_abandon(f);
	log_file_unlink(f, f->max_file - 1, "");
	log_file_unlink(f, f->max_file - 1, LOG_GZIP_SUFFIX);
	for (int i = f->max_file - 2; i >= 0; i--) {
		log_file_shift(f, i, "");
		if (i > 0 && f->helper >= 0)
			log_file_shift(f, i, LOG_GZIP_SUFFIX);
	}
	fd_close_at(&f->fd);
	f->size = 0;
	/* If this fails (no descriptors or inodes), each write tries again. */
	(void)log_file_reopen(f);
	compress_next(f);
}
