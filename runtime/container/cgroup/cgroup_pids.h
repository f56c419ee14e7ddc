/*
 * Notifications of the pids controller, on cgroup v1 and v2.
 */
#pragma once

/*
 * Returns a descriptor that signals POLLPRI when the cgroup's limit refuses a new process, and when
 * the cgroup is removed. Returns -errno on failure.
 */
int cgroup_pids_watch(const char *root, const char *path);
/* Rearms the descriptor. Returns 1 if the limit was hit, 0 if not, or -errno once it is removed. */
int cgroup_pids_refused(int fd);
