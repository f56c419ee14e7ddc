/*
 * What the host supports. agent/probe implements this.
 */
#pragma once

#include <stdbool.h>

/* The limits and other functions that the host's cgroups provide to containers. */
struct host_cgroups {
	int version; /* 1 or 2. A hybrid host has 1, because containers use its v1 hierarchies */
	bool hybrid;
	bool memory, swap, swappiness, oom_kill_disable;
	bool cpu_shares, cpu_quota, cpu_usage, cpuset;
	bool pids;
	bool io_weight, io_rate;
	bool devices, freezer;
};

enum host_selinux { SELINUX_DISABLED, SELINUX_PERMISSIVE, SELINUX_ENFORCING };

struct host_features {
	struct host_cgroups cgroups;
	bool seccomp;  /* the kernel supports filters */
	bool apparmor; /* it is enabled in the kernel */
	/* The path of apparmor_parser if the daemon can confine containers with it, or NULL. */
	const char *apparmor_parser;
	enum host_selinux selinux;
};

/* Returns the host's features. The first call probes them. It is thread-safe. */
const struct host_features *engine_host_features(void);
/* Returns whether IPv4 forwarding is enabled at the moment. */
bool engine_host_forwards(void);
/* Returns the type of the file system at `path` under Docker's name for it, or "<unknown>". */
const char *engine_file_system_name(const char *path);
