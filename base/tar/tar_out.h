/*
 * A streaming tar writer.
 *
 * It appends to a buffer that the caller drains as the client reads. It is used to save images and
 * to export and commit containers.
 */
#pragma once

#include <stddef.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/tar/tar.h"

struct tar_out;

/* Creates a writer that appends to `to`. The caller may empty `to` between calls. */
struct tar_out *tar_out_new(struct buf *to);
void tar_out_free(struct tar_out *t); /* accepts NULL */

/* Writes a member's header. Pass its `m->size` bytes of content to tar_out_data(). */
int tar_out_member(struct tar_out *t, const struct tar_member *m, struct err *e);
int tar_out_data(struct tar_out *t, const void *p, size_t n, struct err *e);
/* Writes a regular file, or a directory if `text` is NULL, owned by root and with mtime 0. */
int tar_out_plain(struct tar_out *t, const char *name, const char *text, size_t n, struct err *e);
/* Writes the end-of-archive marker. */
int tar_out_end(struct tar_out *t, struct err *e);
