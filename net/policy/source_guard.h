/*
 * The source guard of an overlay, which makes source addresses trustworthy.
 *
 * Each local container may send only from its own IP and MAC addresses. In addition, a packet that
 * can open a flow crosses the tunnel with an "identity" as its source MAC address, which is derived
 * from the sender's service. A node with an outdated table thus recognises a reassigned address.
 */
#pragma once

#include "base/addr.h"
#include "base/table/table.h"
#include "net/kernel/host.h"

/* A local container. */
struct net_guarded_port {
	char name[NET_IFNAME_MAX];
	struct net_mac mac, identity;
	struct net_ip ip[2]; /* IPv4 and IPv6; family 0 if none */
	bool names_peers;    /* its filter allows a trusted peer */
};

/* An address that a local filter allows, and the identity that must be behind it. */
struct net_trusted_peer {
	struct net_ip ip;
	struct net_mac identity;
};

struct net_source_guard {
	LIST_OF(struct net_guarded_port) ports; /* oldest first; all other ports are blocked */
	LIST_OF(struct net_trusted_peer) trusted;
};

/* Returns the identity of a service's tasks, or of standalone containers if `service_id` is NULL.
 */
struct net_mac net_source_identity(const char *service_id);
/* Appends the script for net_policy_table_write(), and sorts g->trusted. Does not block. */
void net_source_guard_script(struct net_source_guard *g, struct buf *ret);
/* Reads the number of dropped packets in an overlay's namespace. Returns 0 or -errno. */
int net_source_guard_drops(const char *netns_path, uint64_t *ret);
