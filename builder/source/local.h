/*
 * Copying files from the directories that the client offers, which BuildKit calls mounts.
 */
#pragma once

#include "builder/source/tree.h"

/* Copies a few small files, and the targets of their links, to a temporary tree. */
int local_fetch(const struct build_job *job, struct build_vertex *v, const char *mount,
		const struct strs *names, struct source_tree **ret, struct err *e);
/*
 * Brings the cache's copy of a mount up to date. It gets only `paths`, or everything if that is
 * empty, and nothing that matches `ignore`. `mount_key`, which may be NULL, tells apart the
 * directories that a client offers under one name in different builds.
 */
int local_sync(const struct build_job *job, struct build_vertex *v, const char *mount,
	       const char *mount_key, const struct strs *paths, const struct strs *ignore,
	       struct source_tree **ret, struct err *e);
