/*
 * Observers of a container.
 *
 * Clients wait for it, read its log or follow its statistics. The daemon watches its health and OOM
 * kills. The lifecycle code notifies all of them through these functions.
 */
#pragma once

#include "agent/container/container_live.h"
#include "runtime/container/cgroup/cgroup_oom.h"

/* ---- container_wait.c ---- */

void waits_wake(struct container_live *l, enum engine_wait_for what);
void waits_drop(struct container_live *l);

/* ---- container_logs.c ---- */

void logs_ended(struct container_live *l);
void logs_detach_all(struct container_live *l); /* on removal */
void logs_close_all(struct container_live *l);  /* at shutdown */

/* ---- container_stats.c ---- */

void stats_end(struct container_live *l); /* on removal or at shutdown */

/* ---- container_health.c ---- */

/* Starts the health check, if there is one. `new_run` resets the status to "starting". */
void health_start(struct container_live *l, bool new_run);
/* Stops checking after an exit, on pause or at shutdown. A probe in progress is discarded. */
void health_stop(struct container_live *l);
void health_probe_ended(struct exec_live *x);

/* ---- container_oom.c ---- */

/* Starts watching for OOM kills and takes ownership of `group`. Does nothing if it is not open. */
void container_oom_begin(struct container_live *l, struct cgroup_oom *group);
void container_oom_tell(struct container_live *l);
void container_oom_end(struct container_live *l);
