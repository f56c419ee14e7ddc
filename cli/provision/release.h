/*
 * The release files that are sent to hosts.
 *
 * They are either the tarballs in a directory, one for each architecture, or the release tree that
 * this program runs from. An archive is read into memory once, so every host gets the bytes that
 * were verified, even if the upgrade of this host replaces the files.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"

enum release_arch { RELEASE_AMD64, RELEASE_ARM64, RELEASE_ARCHES };

struct release {
	char *dir;
	bool is_tree; /* `dir` is an unpacked release, and not a directory of tarballs */
	char *version;
	struct buf archives[RELEASE_ARCHES]; /* gzipped tar with one top directory */
};

/*
 * Selects the newest release in `dir`, or this program's own if `dir` is NULL. Call release_done()
 * even after a failure.
 */
int release_open(struct release *r, const char *dir, struct err *e);
void release_done(struct release *r);
/* Gets the archive for an architecture as `uname -m` or a node names it. `r` owns it. */
int release_archive(struct release *r, const char *machine, const struct buf **ret, struct err *e);
/* Compares the release with `version`, which may be NULL. A positive result means it is newer. */
int release_compare(const struct release *r, const char *version);
