/*
 * The labels of a volume that a move, restore or failover has set aside. See
 * docs/design/volumes.md.
 */
#pragma once

#define VOLUME_KEPT_LABEL "shoal.kept"           /* "stale", "diverged" or "replaced" */
#define VOLUME_KEPT_FROM_LABEL "shoal.kept.from" /* its former name */
