/*
 * Change tracking: which files of some volumes may differ from what an earlier scan saw.
 *
 * A scan remembers each *settled* file by a digest of its path, inode, size and ctime. A file is
 * settled if any later write must change its ctime; see agent/mover/README.md. Every other file
 * counts as changed in the next scan. Removed files are not reported, but their directory has
 * changed. These functions block.
 */
#pragma once

#include <sys/stat.h>

#include "base/cancel.h"
#include "base/fs/below.h"
#include "base/table/table.h"

struct host_sources;

/* What the latest scan saw. When it is zeroed, every file counts as changed. */
struct scan_state {
	struct change_digest *v;
	size_t n;
	bool sorted;
	int64_t settled_ns; /* files with an earlier ctime are settled */
	int64_t boot_ns;    /* the wall time of the boot, which moves when the clock is set */
};

struct scanned_file {
	const char *path; /* such as "NAME/_data" or "NAME/_data/dir/file" */
	const char *name; /* its last component */
	struct stat st;
	bool changed, settled;
	bool spared; /* it is no part of its host path (host_sources.h); only its name is valid */
	/*
	 * Its path may have led to another file meanwhile. A rename changes both the entry and its
	 * directory, which is true of this file or of a directory above it.
	 */
	bool displaced;
	/*
	 * Open for reading if it is a directory or a changed regular file, and with O_PATH for any
	 * other changed file. Otherwise -1.
	 */
	int fd;
	int dir;                       /* borrowed: the directory that has `name` */
	const struct dir_names *names; /* of a directory's entries */
};

enum scan_mode {
	SCAN_LIVE,   /* containers may be writing; it first syncs the file system */
	SCAN_AGAIN,  /* likewise, but it relies on the sync of the latest SCAN_LIVE */
	SCAN_FROZEN, /* they are frozen; it relies on that sync too */
	SCAN_IDLE,   /* no process has the files open for writing, as in a snapshot */
};

/* If `visit` returns this, the scan skips a directory's entries, and does not remember the file. */
#define SCAN_SKIP 1

struct scan {
	const char *dir;              /* DATA-ROOT/volumes, or a version (copy.h) */
	const struct strmap *volumes; /* their names are the keys */
	/* Where the host paths among them are. If it is NULL, they are in `dir` like the others. */
	const struct host_sources *sources;
	enum scan_mode mode;
	struct cancel *cancel; /* may be NULL */
	/* Called for every file, changed or not, and for a directory before its entries. */
	int (*visit)(void *arg, const struct scanned_file *f, struct err *e);
	/* Optional. Called for a directory after its entries. */
	int (*leave)(void *arg, const struct scanned_file *f, struct err *e);
	void *arg;
};

/*
 * Walks NAME/_data of each volume, and replaces `c` with what it has seen, also after a failure. It
 * follows no link, and fails at a mount point in a volume or at the first error of a callback.
 */
int changes_scan(struct scan_state *c, const struct scan *s, struct err *e);
void scan_state_done(struct scan_state *c);
/* Returns a copy, which the caller frees with scan_state_done(). */
struct scan_state scan_state_dup(const struct scan_state *c);

/* Stores `c` until the host's next boot. Do so only once the changes have been copied. */
int changes_save(const struct scan_state *c, const char *path, struct err *e);
/*
 * Fills the zeroed `ret`, which stays zeroed if the file is missing, damaged or from another boot.
 * It removes the file, because an update that fails halfway leaves a copy that matches no scan.
 */
int changes_take(const char *path, struct scan_state *ret, struct err *e);
