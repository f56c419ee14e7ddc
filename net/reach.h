/*
 * Whether an address answers, found out with real packets, many at once. It waits for the answers,
 * so it belongs on a thread of its own. Called by the agent for `network trace`.
 */
#pragma once

#include <stddef.h>

#include "base/addr.h"

/* A ping, a connection that is closed unused, or an empty datagram. */
enum net_reach_kind { NET_REACH_NONE, NET_REACH_ECHO, NET_REACH_TCP, NET_REACH_UDP };

struct net_reach {
	enum net_reach_kind kind;
	int netns_fd; /* from where it is sent */
	struct net_ip to;
	uint16_t port;
	unsigned size; /* bytes of a ping with its IP header, never fragmented; 0: a small one */
	/* 0: answered. -ETIMEDOUT: silence. -ENOSYS: its kind is none. Else what the kernel said.
	 */
	int result;
};

/* Returns when each has its result, after `wait_ms` at the latest. Connections are then watched for
 * a moment: one that is reset before it says anything has -ECONNRESET. */
void net_reach_all(struct net_reach *v, size_t n, unsigned wait_ms);

/* Of a ping that was too large: the largest that is answered, looked for within `wait_ms`. */
unsigned net_reach_largest(const struct net_reach *lost, unsigned wait_ms);
