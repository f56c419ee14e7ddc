/*
 * Reachability probes for `shoal network trace`.
 *
 * The probes send real packets, many in parallel. The calls block while they wait for replies, so
 * run them on a dedicated thread.
 */
#pragma once

#include <stddef.h>

#include "base/addr.h"

/* An ICMP echo, a TCP connection that is closed unused, or an empty UDP datagram. */
enum net_reach_kind { NET_REACH_NONE, NET_REACH_ECHO, NET_REACH_TCP, NET_REACH_UDP };

struct net_reach {
	enum net_reach_kind kind;
	int netns_fd; /* the namespace to send from */
	struct net_ip to;
	uint16_t port;
	unsigned size; /* echo size in bytes with the IP header, never fragmented; 0: minimal */
	/*
	 * 0 if there was a reply, -ETIMEDOUT if not, -ENOSYS for NET_REACH_NONE, or the kernel's
	 * error.
	 */
	int result;
};

/*
 * Runs the probes and sets their results, waiting at most `wait_ms`. TCP connections are then
 * watched briefly: one that is reset before it sends any data gets -ECONNRESET.
 */
void net_reach_all(struct net_reach *v, size_t n, unsigned wait_ms);
