/*
 * The limits of the kernel's neighbour tables.
 *
 * One table per address family holds the learned neighbours of all namespaces, by default at most
 * 1,024. Containers that all talk to each other need the square of their number, and beyond the
 * limit their packets are dropped. Only the initial namespace can change the limits.
 */
#pragma once

#include "base/table/table.h"

#define NET_SYSCTL_DIR "/proc/sys/net"

/*
 * Raises the three thresholds of each family under `dir` to Docker's values, and never lowers one.
 * Returns how many were raised. Those that are missing or read-only are skipped.
 */
unsigned net_neighbour_limits_raise(const char *dir);

struct net_neighbour_usage {
	unsigned entries; /* includes permanent entries, to which the limit does not apply */
	unsigned limit;   /* 0 if unknown */
};
/* Reads the usage of a family's table. It works in any namespace. */
struct net_neighbour_usage net_neighbour_usage(uint8_t family);
/* Appends a warning for `info` if the table is nearly full. */
void net_neighbour_warn(uint8_t family, struct net_neighbour_usage usage, struct strs *ret);
