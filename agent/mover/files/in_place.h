/*
 * Backing up files in place, when a snapshot has no space for copies of them.
 *
 * A *part* is a file or a whole tree that has not changed for some time. The snapshot has only an
 * empty file or directory for it, and restic's jail mounts the part over that. The result is the
 * state at the snapshot's freeze only if no part has changed by restic's end, which a scan then
 * checks. These functions block.
 */
#pragma once

#include "agent/mover/files/changes.h"

struct in_place_part {
	char *path;   /* as in a scan; first, for str_order() */
	char *source; /* where it is on the host */
	uint64_t inode, bytes, disk_bytes;
	int64_t ctime_ns;
	bool omitted; /* the latest pass has found it unchanged, and has not copied it */
};

struct in_place {
	LIST_OF(struct in_place_part) parts; /* by path */
	struct scan_state seen;              /* the scan that has chosen them */
	/*
	 * The time before which the files of the first plan were settled. A later plan copies the
	 * others, because restic may have read one of them between two writes with the same ctime.
	 */
	int64_t first_ns;
};

/*
 * Sets `*ret` to the space that the files of `s` need unless `known` has them. Those on the device
 * `reflinks`, which may be NULL, need none.
 */
int copies_measure(const struct scan *s, const struct scan_state *known, const dev_t *reflinks,
		   uint64_t *ret, struct err *e);
/*
 * Chooses the parts: the oldest files that leave at most `budget` bytes to copy, or else all that
 * are settled. `s` says what to scan, and has no callbacks.
 */
int in_place_plan(struct in_place *p, const struct scan *s, uint64_t budget, struct err *e);
/* Returns the part that the file is, unless that has changed. `p` may be NULL. */
struct in_place_part *in_place_find(const struct in_place *p, const struct scanned_file *f);
/* Returns -ESTALE if an omitted part has changed since the plan. After that, it needs a new plan.
 */
int in_place_check(struct in_place *p, const struct scan *s, struct err *e);
/* Frees the parts, and keeps `first_ns`. */
void in_place_reset(struct in_place *p);
