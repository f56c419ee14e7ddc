/*
 * The directory of a copy: DATA-ROOT/volumes/.mover/NAME.
 *
 * A *generation* is a directory in it with NAME/volume.json and NAME/_data for each volume, like
 * DATA-ROOT/volumes itself. Its other entries begin with a dot. These functions block.
 */
#pragma once

#include "base/err.h"
#include "base/table/table.h"

#define COPY_CURRENT "current"   /* the complete generation, if there is one */
#define COPY_NEXT "next"         /* the one that is being written */
#define COPY_SNAPSHOT "snapshot" /* on the slot's own node; see snapshot.h */

/*
 * Syncs COPY_NEXT and exchanges it with COPY_CURRENT, which becomes the base of the next update.
 * `stamp` is when its data was current, by this node's wall clock.
 */
int copy_complete(const char *dir, int64_t stamp, struct err *e);
/* Returns the stamp of COPY_CURRENT, or 0 if there is none. */
int64_t copy_stamp(const char *dir);
/*
 * Checks that each of an order's volumes exists under `volumes_dir`, has its owner, and is a plain
 * directory: not a plugin's, and without a device.
 */
int volumes_check_source(const char *volumes_dir, const struct strmap *volumes, struct err *e);
