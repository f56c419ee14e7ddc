/*
 * Replacing files atomically, in a directory that other processes use.
 *
 * A file is first created as a *draft*, and is renamed over its target when it is complete. The
 * draft of a regular file has no name if the file system supports O_TMPFILE. Mount points are never
 * replaced: the kernel protects only those of the caller's own namespace, and removing any other
 * would silently unmount it.
 */
#pragma once

#include "base/fs/create.h"

struct file_draft {
	struct create_target target;
	bool keep_kinds; /* refuse to replace a directory with a non-directory, and vice versa */
	int fd;          /* of a regular file, or -1 */
	char name[32];   /* in the target's directory, or "" */
};

/*
 * Checks that a directory, or another file, may replace what has the target's name. Returns the
 * type of that file, 0 if there is none, or -errno.
 */
int file_draft_check(const struct file_draft *d, bool directory, struct err *e);
/* Begins a regular file, and opens it as `d->fd`. */
int file_draft_open(struct file_draft *d, struct err *e);
/* Chooses a name for the draft, and returns the target at which to create it. */
struct create_target file_draft_name(struct file_draft *d);
/* Gives the draft the target's name, in place of any file or tree. Then call file_draft_discard().
 */
int file_draft_publish(struct file_draft *d, struct err *e);
/* Closes the draft, and removes its temporary name. */
void file_draft_discard(struct file_draft *d);
