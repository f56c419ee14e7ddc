/*
 * The files that a source argument of COPY or ADD selects.
 *
 * An argument has one match, or any number if it has wildcards. A match is a file, or a directory
 * whose content is filtered by --exclude and --parents. Digests and copies both go through here, so
 * a cache key covers exactly what is copied.
 */
#pragma once

#include <sys/stat.h>

#include "base/path/path_pattern.h"
#include "builder/plan/plan.h"

struct files_match {
	int root;
	const char *path; /* in the root, before links are followed */
	const char *real; /* see root.h */
	struct stat st;
	const struct path_patterns *include, *exclude; /* relative to the match; may be NULL */
	struct cancel *cancel;
};

struct files_selection {
	int root;
	const char *path;
	const struct plan_copy *copy; /* NULL to take `path` literally, and all that is below it */
	struct cancel *cancel;
	int (*each)(void *arg, const struct files_match *m, struct err *e);
	void *arg;
};

/* Calls `each` for the matches, in byte order. Returns -ENOENT if a required path is missing. */
int files_select(const struct files_selection *s, struct err *e);
