/*
 * Container cgroups.
 *
 * These functions create, limit, freeze, kill and remove a container's cgroup in every hierarchy
 * that it needs, on v2, v1 and hybrid hosts. They touch nothing outside the given path, except that
 * missing parents are created and, on v2, controllers are enabled in the parents'
 * cgroup.subtree_control. The launch module, the shim and the daemon use them.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/buf.h"
#include "base/err.h"
#include "runtime/container/spec/cgroup_path.h"
#include "runtime/container/spec/spec.h"

#define CGROUP_ROOT "/sys/fs/cgroup"

enum cgroup_hierarchy {
	CGROUP_UNIFIED, /* v2; on a hybrid host, used only for controllers that v1 lacks */
	CGROUP_MEMORY,
	CGROUP_CPU,
	CGROUP_CPUACCT,
	CGROUP_CPUSET,
	CGROUP_PIDS,
	CGROUP_DEVICES,
	CGROUP_FREEZER,
	CGROUP_BLKIO,
	CGROUP_HUGETLB,
	CGROUP_NET_CLS,
	CGROUP_NET_PRIO,
	CGROUP_RDMA,
	CGROUP_PERF_EVENT,
	CGROUP_MISC,
	CGROUP_SYSTEMD, /* name=systemd, which has no controller */
	CGROUP_HIERARCHIES,
};

struct cgroup {
	bool v2;                        /* the host has only v2 */
	char *root;                     /* mount point, normally CGROUP_ROOT */
	char *path;                     /* normalised, starts with '/' */
	int dir[CGROUP_HIERARCHIES];    /* the cgroup's directories; -1 if unused */
	int parent[CGROUP_HIERARCHIES]; /* their parents, needed for removal */
};

void cgroup_done(struct cgroup *c);

/*
 * Returns the default parent cgroup of containers. It is inside shoal.slice if that exists, because
 * systemd owns the rest of the hierarchy.
 */
const char *cgroup_default_parent(const char *root);

enum cgroup_create_flags {
	CGROUP_HELD = 1, /* the cgroup exists, and a placeholder process keeps it alive */
	CGROUP_EVERYWHERE =
		2, /* v1: also use the hierarchies that no limit needs, where possible */
};
/*
 * Creates the cgroup `path` under `root` (CGROUP_ROOT except in tests) and applies the limits and
 * device rules in `r`. Free `ret` with cgroup_done(). A failure leaves nothing behind. Returns
 * -EBUSY if the cgroup already has processes or, on v2, if it is frozen or enables controllers for
 * child cgroups.
 */
int cgroup_create(const char *root, const char *path, const struct spec_resources *r,
		  unsigned flags, struct cgroup *ret, struct err *e);
/* Opens an existing cgroup. Returns -ENOENT if it exists in no hierarchy. */
int cgroup_open(const char *root, const char *path, struct cgroup *ret, struct err *e);
/* v1: moves the directory for `controller` from `from` to `c`. Returns -ENOENT if there is none. */
int cgroup_take(struct cgroup *c, struct cgroup *from, const char *controller, struct err *e);
/*
 * Applies limits to a cgroup in use (docker update). If a limit needs another hierarchy, the cgroup
 * is created there and the processes are moved into it. A cpuset of "\n" clears the set, which
 * allows all CPUs or memory nodes of the parent.
 */
int cgroup_update(struct cgroup *c, const struct spec_resources *r, struct err *e);
/*
 * If `p` has only one of quota and period, fills in the other from the cgroup. This is for callers
 * that express the limit as a fraction of a CPU.
 */
void cgroup_complete_quota(const struct cgroup *c, struct spec_cpu *p);
/*
 * Atomically replaces the device rules of a cgroup in use. Does nothing on v1, where rules are
 * written one at a time and even /dev/null would be denied for a moment.
 */
int cgroup_update_devices(const struct cgroup *c, const struct spec_resources *r, struct err *e);
/* v2: delegates the cgroup to `owner`, by changing the owner of the files that the kernel lists. */
int cgroup_delegate(const struct cgroup *c, uid_t owner, struct err *e);
/* v2: opens the cgroup of a process. Returns -EBUSY unless it is a descendant of `below`. */
int cgroup_open_of(pid_t pid, const struct cgroup *below, struct cgroup *ret, struct err *e);
/* Moves the single-threaded caller into the cgroup. On v2, prefer CLONE_INTO_CGROUP. */
int cgroup_join_self(const struct cgroup *c, struct err *e);

/*
 * Signals every process in the cgroup and its descendants. SIGKILL uses cgroup.kill if it exists.
 */
int cgroup_kill(const struct cgroup *c, int signal, struct err *e);
/* Returns true if the cgroup or a descendant has any process. */
bool cgroup_populated(const struct cgroup *c);
/* Waits until no process is left. Returns 0 or -ETIMEDOUT. */
int cgroup_wait_empty(const struct cgroup *c, int timeout_ms);
/* Requests a freeze or a thaw without waiting for it. See also cgroup_pause(). */
int cgroup_freeze(const struct cgroup *c, bool frozen, struct err *e);
bool cgroup_is_frozen(const struct cgroup *c);
/* Like cgroup_is_frozen(), by path. Returns false if the cgroup does not exist. */
bool cgroup_frozen_at(const char *root, const char *path);
/*
 * Freezes or thaws the cgroup and waits for the result. A freeze that times out is undone; a thaw
 * that times out continues. Returns -ESRCH if the cgroup disappears meanwhile.
 */
int cgroup_pause(const struct cgroup *c, bool frozen, int timeout_ms, struct err *e);
/* Returns the number of OOM kills in the cgroup, or 0 if the kernel does not count them. */
uint64_t cgroup_oom_kills(const struct cgroup *c);
/* Removes the cgroup and its descendants, if they exist. Returns -EBUSY while processes remain. */
int cgroup_remove(const struct cgroup *c, struct err *e);

/* Appends the PIDs in the cgroup and its descendants to `ret`, as pid_t values. */
int cgroup_pids(const struct cgroup *c, struct buf *ret);
/* Returns a hierarchy's controller name, such as "memory", or NULL for CGROUP_UNIFIED. */
const char *cgroup_controller_name(int hierarchy);

/* Converts v1's blkio.weight (10..1000) to v2's io.weight (1..10000). */
uint64_t cgroup_weight_of_blkio(uint64_t weight);
/* Converts v1's cpu.shares (2..262144) to v2's cpu.weight (1..10000). */
uint64_t cgroup_weight_of_shares(uint64_t shares);
