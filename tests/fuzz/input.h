/*
 * Helpers that divide a fuzzer's input, and present it as a file or a connection.
 *
 * A fuzzer for several parsers lists them as cases. The input names its case in plain text, so that
 * seeds stay readable and survive the addition of a case.
 */
#pragma once

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/file.h"
#include "base/mem.h"
#include "base/table/table.h"

#define FUZZ_OUTPUT_MAX (16u << 20) /* bytes of whatever a fuzzer derives from one input */
#define FUZZ_SOCKET_MAX (64u << 10) /* bytes that a socket holds without a reader */
#define FUZZ_DIR "/tmp/shoal-fuzz-XXXXXX"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The unread rest of an input. It does not end with a NUL. */
struct fuzz_input {
	const char *p;
	size_t n;
};

struct fuzz_case {
	const char *name;
	void (*run)(struct fuzz_input in);
};

/* Removes and returns up to `n` bytes. */
static inline struct fuzz_input fuzz_take(struct fuzz_input *in, size_t n)
{
	const struct fuzz_input part = {in->p, MIN_OF(n, in->n)};

	in->p += part.n;
	in->n -= part.n;
	return part;
}

/* Removes everything through the next separator, and returns what precedes that. */
static inline struct fuzz_input fuzz_until(struct fuzz_input *in, const char *separator)
{
	const char *end = memmem(in->p, in->n, separator, strlen(separator));
	const struct fuzz_input part = fuzz_take(in, end ? (size_t)(end - in->p) : in->n);

	(void)fuzz_take(in, strlen(separator));
	return part;
}

/* Returns the bytes as a string, with a newline for each NUL. The caller frees it. */
static inline char *fuzz_text(struct fuzz_input in)
{
	char *text = xcalloc(1, in.n + 1);

	for (size_t i = 0; i < in.n; i++)
		text[i] = (char)(in.p[i] ? in.p[i] : '\n');
	return text;
}

/* Removes a line and returns it as fuzz_text() does. */
static inline char *fuzz_line(struct fuzz_input *in)
{
	return fuzz_text(fuzz_until(in, "\n"));
}

/* Appends the parts between the separators to `ret`. */
static inline void fuzz_split(struct fuzz_input in, const char *separator, struct strs *ret)
{
	while (in.n)
		*LIST_ADD(ret) = fuzz_text(fuzz_until(&in, separator));
}

/* Runs the case that the first line names on the rest. Returns 0. */
static inline int fuzz_dispatch(const struct fuzz_case *cases, size_t n, const uint8_t *data,
				size_t size)
{
	struct fuzz_input in = {(const char *)data, size};
	auto_free char *name = fuzz_line(&in);

	for (size_t i = 0; i < n; i++)
		if (strcmp(name, cases[i].name) == 0)
			cases[i].run(in);
	return 0;
}

static inline bool fuzz_equal(const struct buf *a, const struct buf *b)
{
	return a->len == b->len && memcmp(buf_text(a), buf_text(b), a->len) == 0;
}

/* Returns whether a call succeeded. Asserts that a failure has a message, and clears that. */
static inline bool fuzz_accepted(int rc, struct err *e)
{
	assert(rc >= 0 || (e->code < 0 && e->msg[0]));
	e->code = 0;
	e->msg[0] = '\0';
	return rc >= 0;
}

/* Aborts with the message of a call that must not fail. */
static inline void fuzz_require(int rc, const struct err *e)
{
	if (rc >= 0)
		return;
	(void)fprintf(stderr, "unexpected error: %s\n", err_text(e));
	abort();
}

/* Returns a socket that receives the input and then ends. The caller closes it and `*ret_peer`. */
static inline int fuzz_socket(struct fuzz_input in, int *ret_peer)
{
	int fds[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) < 0 ||
	    file_write_fd(fds[1], in.p, MIN_OF(in.n, FUZZ_SOCKET_MAX)) < 0 ||
	    shutdown(fds[1], SHUT_WR) < 0)
		abort();
	*ret_peer = fds[1];
	return fds[0];
}

/* A temporary directory. */
struct fuzz_dir {
	char path[sizeof FUZZ_DIR];
	int fd;
};
#define auto_fuzz_dir CLEANUP(fuzz_dir_remove) struct fuzz_dir

static inline struct fuzz_dir fuzz_dir_create(void)
{
	struct fuzz_dir dir = {.path = FUZZ_DIR};

	if (!mkdtemp(dir.path))
		abort();
	dir.fd = open(dir.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	return dir;
}

static inline void fuzz_dir_remove(struct fuzz_dir *dir)
{
	fd_close_at(&dir->fd);
	if (dir_remove(AT_FDCWD, dir->path, NULL) < 0)
		abort();
}

static inline void fuzz_dir_write(const struct fuzz_dir *dir, const char *name, const void *p,
				  size_t n)
{
	auto_close int fd = openat(dir->fd, name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);

	if (fd < 0 || file_write_fd(fd, p, n) < 0)
		abort();
}
