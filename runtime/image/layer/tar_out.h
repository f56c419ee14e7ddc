/*
 * A streaming tar writer.
 *
 * It appends to a buffer that the caller drains as the client reads. It is used to save images and
 * to export and commit containers.
 */
#pragma once

#include <stddef.h>

#include <archive_entry.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/tar/tar.h"

struct tar_out;

/*
 * Describes `entry` in `*ret`, which borrows its strings. Returns the array of extended attributes
 * that `*ret` points to, or NULL. The caller frees it.
 */
struct tar_xattr *tar_member_of(struct archive_entry *entry, struct tar_member *ret);

/* Creates a writer that appends to `to`. The caller may empty `to` between calls. */
struct tar_out *tar_out_new(struct buf *to);
void tar_out_free(struct tar_out *t); /* accepts NULL */

/* Writes a member's header. Pass its archive_entry_size() bytes of content to tar_out_data(). */
int tar_out_member(struct tar_out *t, struct archive_entry *entry, struct err *e);
int tar_out_data(struct tar_out *t, const void *p, size_t n, struct err *e);
/* Writes a regular file, or a directory if `text` is NULL, owned by root and with mtime 0. */
int tar_out_plain(struct tar_out *t, const char *name, const char *text, size_t n, struct err *e);
/* Writes the end-of-archive marker. */
int tar_out_end(struct tar_out *t, struct err *e);
