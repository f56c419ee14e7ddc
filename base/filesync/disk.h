/*
 * Creating and removing the files of a validated list.
 *
 * No symbolic link is ever followed, and whatever has a new file's name is removed first. Changing
 * a directory's content marks it as missing in the list, until sync_disk_finish() has restored its
 * time.
 */
#pragma once

#include "base/filesync/list.h"
#include "base/fs/below.h"

struct sync_disk {
	struct sync_list *list;   /* the files that are to exist */
	struct parent_dir parent; /* the directory that was changed last */
};

void sync_disk_init(struct sync_disk *d, int root, struct sync_list *list);
void sync_disk_done(struct sync_disk *d);

/* Removes everything. */
int sync_disk_clear(struct sync_disk *d, struct err *e);
/* Removes the files of `old` that were deleted or changed. */
int sync_disk_prune(struct sync_disk *d, const struct sync_list *old, struct err *e);

/* Creates a directory, a symbolic link, a device or a FIFO. */
int sync_disk_create(struct sync_disk *d, const struct sync_entry *entry, struct err *e);
/* Creates an empty regular file. Returns a descriptor for writing, or -errno. */
int sync_disk_open(struct sync_disk *d, const struct sync_entry *entry, struct err *e);
/* Applies the metadata of a regular file or a directory. */
int sync_disk_stamp(int fd, const struct sync_entry *entry, struct err *e);
/* Removes a file, or a directory with its content. */
int sync_disk_remove(struct sync_disk *d, const char *path, struct err *e);

/* Creates the hard links and applies the directories' metadata, once all other files exist. */
int sync_disk_finish(struct sync_disk *d, struct err *e);
