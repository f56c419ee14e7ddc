/*
 * Limits of snapshots, and of installing a copy of a slot's volumes (docs/design/volumes.md).
 */
#pragma once

#define LIMIT_SCAN_FILES 20000000u      /* files of a slot; two scans take 16 bytes each for one */
#define LIMIT_SCAN_PATH 4000u           /* bytes of a path, so that rsync and restic can open it */
#define LIMIT_SCAN_NAMES (256u << 20)   /* bytes of the names in a directory and its ancestors */
#define LIMIT_SCAN_MARGIN_MS 2000       /* how long before a sync a file must have last changed */
#define LIMIT_MIRROR_LINKS (256u << 20) /* bytes that record hard links with further names */
#define LIMIT_MIRROR_XATTRS (1u << 20)  /* bytes of one file's extended attributes */
#define LIMIT_MIRROR_SPARE (1ul << 30)  /* bytes that copying leaves free; see LIMIT_BULK_PART */
#define LIMIT_CLONE_FILE_MIN (1 << 20)  /* bytes of a file whose extents are compared */
#define LIMIT_CLONE_EXTENTS 256         /* extents of one clone, which blocks the file's writers */
#define LIMIT_SNAPSHOT_PASSES 4         /* live passes before the freeze */
#define LIMIT_SNAPSHOT_FREEZES 3        /* attempts to freeze volumes that are busy */

#define LIMIT_SWEEP_RETRY_MS 60000  /* after unused copies could not be removed or set aside */
#define LIMIT_INSTALL_WAIT_MS 10000 /* how long an installation waits for the volumes' users */
