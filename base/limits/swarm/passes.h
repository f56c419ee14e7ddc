/*
 * Limits of sending volumes to another node (agent/mover/pass.h).
 */
#pragma once

#define LIMIT_PASS_CHANGED \
	(8u << 20)             /* bytes of changed paths; beyond it, all files are compared */
#define LIMIT_PASS_SILENT_S 8  /* time without a frame before the other node counts as lost */
#define LIMIT_PASS_STALL_S 300 /* how long one rsync waits for the other */

#define LIMIT_LIVE_PASSES 6        /* passes of a move while its task runs */
#define LIMIT_LIVE_RETRY_S 120     /* how long those try to reach the other node */
#define LIMIT_FINAL_RETRY_S 10     /* the same for the last pass, for which the task has stopped */
#define LIMIT_MOVE_BACKOFF_S 2     /* the longest delay between those attempts */
#define LIMIT_STANDBY_BACKOFF_S 30 /* the longest delay after a failed update of a standby copy */
