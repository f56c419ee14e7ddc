/*
 * An incremental parser for the archives that daemons send: ustar with pax extended headers.
 */
#pragma once

#include "base/err.h"
#include "base/tar/tar.h"

struct tar_reader;

/* A negative result stops the parser. `m` stays valid from begin() to end(). */
struct tar_reader_ops {
	int (*begin)(void *arg, const struct tar_member *m, struct err *e);
	int (*data)(void *arg, const void *p, size_t n, struct err *e);
	int (*end)(void *arg, const struct tar_member *m, struct err *e);
};

struct tar_reader *tar_reader_new(const struct tar_reader_ops *ops, void *arg);
void tar_reader_free(struct tar_reader *r); /* accepts NULL */
/* Parses the next bytes. Returns 0, -EBADMSG, or a callback's error. */
int tar_reader_feed(struct tar_reader *r, const void *p, size_t n, struct err *e);
/* Returns -EBADMSG unless the end-of-archive marker has been read. */
int tar_reader_finish(const struct tar_reader *r, struct err *e);
