/*
 * The packet filter of one task.
 *
 * It is in the task's own namespace, so it covers all of the task's interfaces, and a packet meets
 * no other task's rules. The task must not have CAP_NET_ADMIN, with which it could remove it.
 */
#pragma once

#include "model/netpolicy/netpolicy.h"

/* Traffic that may pass on one interface. */
struct net_allowance {
	enum netpolicy_direction direction;
	const char *ifname;
	const char *protocol;             /* NULL for all traffic */
	uint16_t first, last;             /* the destination ports, if `protocol` is set */
	bool pings;                       /* echo requests pass too */
	LIST_OF(struct net_prefix) peers; /* single addresses, or one range */
};

struct net_filter {
	bool restricts[NETPOLICY_DIRECTIONS];
	bool tracks_tcp; /* NAT in the namespace needs TCP connections to be tracked */
	LIST_OF(struct net_allowance) allowances;
};
void net_filter_done(struct net_filter *f);

/* Appends the script for net_policy_table_write(). Does not block. */
void net_filter_script(const struct net_filter *f, struct buf *ret);
/* Reads the numbers of dropped packets in the namespace of a process. Returns 0 or -errno. */
int net_filter_drops(int64_t pid, uint64_t ret[NETPOLICY_DIRECTIONS]);
