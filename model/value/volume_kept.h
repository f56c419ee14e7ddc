/*
 * The labels of a volume that a move, restore or failover has set aside (docs/design/volumes.md),
 * and of one that expires.
 */
#pragma once

#define VOLUME_KEPT_LABEL "shoal.kept"           /* "stale", "diverged" or "replaced" */
#define VOLUME_KEPT_FROM_LABEL "shoal.kept.from" /* its former name */

/* The volume is deleted when the stack with this mark expires; see model/service/volume_mark.h. */
#define VOLUME_MARK_LABEL "shoal.expires-with"
