/*
 * OOM kill notifications.
 *
 * These functions watch a v1 or v2 cgroup for processes that the OOM killer has killed. The engine
 * polls `event` in its event loop.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct cgroup_oom {
	int event;   /* ready when the count may have changed */
	int file;    /* the file with the kernel's counter; equals `event` on v2 */
	bool urgent; /* v2: poll `event` for POLLPRI instead of POLLIN */
};
#define CGROUP_OOM_INIT ((struct cgroup_oom){.event = -1, .file = -1})

/* Starts watching a cgroup. Returns -ENOENT if it has no memory controller. */
int cgroup_oom_open(const char *root, const char *path, struct cgroup_oom *ret);
/*
 * Returns the number of kills so far and rearms `event`. v1 signals the event before it increments
 * the counter.
 */
uint64_t cgroup_oom_count(const struct cgroup_oom *o);
void cgroup_oom_close(struct cgroup_oom *o);
