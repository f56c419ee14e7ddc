/*
 * Writing a tar piece by piece into memory, for whoever gives it on as it is taken: saved images,
 * layers of containers. What the members are is the caller's. Used inside runtime/image only.
 */
#pragma once

#include <stddef.h>

#include <archive_entry.h>

#include "base/buf.h"
#include "base/err.h"

struct tar_out;

/* All that is written is added to `to`, which may be emptied between two calls. */
struct tar_out *tar_out_new(struct buf *to);
void tar_out_free(struct tar_out *t); /* NULL is allowed */

/* The header of a member; archive_entry_size() bytes of content follow by tar_out_data(). */
int tar_out_member(struct tar_out *t, struct archive_entry *entry, struct err *e);
int tar_out_data(struct tar_out *t, const void *p, size_t n, struct err *e);
/* A plain file, or with `text` NULL a folder, of root's and without a time. */
int tar_out_plain(struct tar_out *t, const char *name, const char *text, size_t n, struct err *e);
/* What ends the archive. */
int tar_out_end(struct tar_out *t, struct err *e);
