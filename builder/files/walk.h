/*
 * Visiting the files of a match, in byte order, with one open directory at any depth.
 */
#pragma once

#include "base/fs/xattrs.h"
#include "builder/files/select.h"

struct files_entry {
	/* The file is `name` in `dir`. A directory is "." in itself. */
	int dir;
	const char *name;
	const char *path; /* relative to the match; "" for the match itself */
	struct stat st;
	bool implied; /* a directory that is only visited because something below it is selected */
};

struct files_visitor {
	/* Called for each file, and for a directory before its content. */
	int (*visit)(void *arg, const struct files_entry *f, struct err *e);
	/* Called for a directory after its content, without `dir` and `name`. May be NULL. */
	int (*leave)(void *arg, const struct files_entry *f, struct err *e);
	void *arg;
};

/* Visits the match itself, and what its filters select below it. No link is followed. */
int files_walk(const struct files_match *m, const struct files_visitor *v, struct err *e);

/* Opens a regular file for reading. Returns a descriptor or -errno. */
int files_entry_open(const struct files_entry *f, struct err *e);
/* Reads the extended attributes that images may have, sorted by name. `x` may be zeroed. */
int files_entry_xattrs(const struct files_entry *f, struct xattrs *x, struct err *e);
