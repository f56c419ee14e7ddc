/*
 * Cgroup resource usage.
 *
 * These functions report usage in the same format for v1 and v2. shoal-oci and the engine use them.
 */
#pragma once

#include "runtime/container/cgroup/cgroup.h"

#define CGROUP_RAW_MAX 80 /* entries kept from memory.stat */

/* Sizes are in bytes. A limit of UINT64_MAX means unlimited. */
struct cgroup_memory_stats {
	uint64_t limit;
	uint64_t usage;
	uint64_t max;
	uint64_t failures; /* how often the limit was reached */
};

struct cgroup_raw {
	char key[32];
	uint64_t value;
};

struct cgroup_stats {
	uint64_t cpu_total_ns, cpu_user_ns, cpu_kernel_ns;
	uint64_t periods, throttled_periods, throttled_ns;
	struct cgroup_memory_stats memory;
	struct cgroup_memory_stats swap; /* v1: memory plus swap; v2: swap only */
	uint64_t cache;
	struct cgroup_raw raw[CGROUP_RAW_MAX]; /* memory.stat */
	size_t n_raw;
	uint64_t pids, pids_limit; /* a limit of 0 means unlimited */
};

/* Reads CPU, memory and PID usage. Values that the host does not track are 0. */
void cgroup_stats_read(const struct cgroup *c, struct cgroup_stats *ret);

/*
 * Appends the nanoseconds that the cgroup has used on each CPU, as a JSON array. Returns -ENOENT on
 * v2, which does not count them.
 */
int cgroup_percpu_read(const struct cgroup *c, struct buf *ret);

#define CGROUP_IO_MAX 128 /* entries per list; a device has up to six */

struct cgroup_io_entry {
	uint64_t major, minor;
	char op[16]; /* v1: "Read", "Write", "Total", …; v2: "read", "write" */
	uint64_t value;
};
struct cgroup_io {
	struct cgroup_io_entry bytes[CGROUP_IO_MAX], ops[CGROUP_IO_MAX];
	size_t n_bytes, n_ops;
};

/* Reads block I/O usage. Entries beyond CGROUP_IO_MAX are dropped. */
void cgroup_io_read(const struct cgroup *c, struct cgroup_io *ret);
