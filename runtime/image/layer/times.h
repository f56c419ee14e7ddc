/*
 * The exact modification times of a built layer's files.
 *
 * A layer's tar has whole seconds, limited to SOURCE_DATE_EPOCH, but make and cargo need the times
 * that the files were written with. The file "times" in a layer's directory lists both, for each
 * member where they differ. Entries are in the order of a walk by name, with each directory after
 * its content. The list is never exported.
 *
 * An entry is the text "TYPE SECONDS NANOSECONDS TAR_SECONDS PATH" and a NUL. TYPE is d or f.
 */
#pragma once

#include <stdio.h>
#include <time.h>

#include "base/cancel.h"
#include "base/mem.h"

#define TIMES_NAME "times"

struct times_entry {
	const char *path;
	bool is_dir;
	struct timespec exact;
	time_t tar_s;
};

struct times_list {
	FILE *file;
	struct times_entry next; /* when reading; its path is NULL at the end */
	char *line;
	size_t line_size;
};
void times_close(struct times_list *list); /* accepts a zeroed list */
#define auto_times CLEANUP(times_close) struct times_list

/* Creates the list in a layer's directory. times_finish() reports the errors of times_add(). */
int times_create(int layer_dir, struct times_list *ret, struct err *e);
void times_add(struct times_list *list, const struct times_entry *entry);
int times_finish(struct times_list *list, struct err *e);

/* Opens a layer's list and reads the first entry. Returns -EUCLEAN if the list is damaged. */
int times_open(int layer_dir, struct times_list *ret, struct err *e);
int times_advance(struct times_list *list, struct err *e);

/* Gives the files in the layer's diff/ the times of its tar. */
int times_apply_tar(int layer_dir, struct cancel *cancel, struct err *e);
/*
 * Corrects the directories that overlayfs has copied up into `upper` from the layer while it had
 * its tar's times. Those that have not been modified since get their exact times.
 */
int times_restore_dirs(int layer_dir, int upper, struct err *e);
/*
 * Adds an entry with the time `exact` for each regular file below `root` whose time is the whole
 * second `tar_s`. Returns 1 if there are any, 0 if not, or -errno.
 */
int times_add_matching(struct times_list *list, int root, time_t tar_s, struct timespec exact,
		       struct err *e);
