/*
 * The routing mesh: ports that answer on every node, with the client's address kept. It is an
 * overlay whose endpoints are the hosts themselves. The node that is asked (the entry) draws a node
 * that has a task (the exit), and sends the packet to the *pair address* of the two. The exit draws
 * one of its tasks. That one answers by its default route, and the pair address tells the exit to
 * which entry the answer goes back. Called by the agent, after net_overlay_create() of NET_MESH.
 */
#pragma once

#include "net/balance/balance.h"
#include "net/overlay/overlay.h"

#define NET_MESH "mesh" /* its overlay's id; its VNI is NET_MESH_VNI */

struct net_mesh {
	uint32_t number;       /* this node's, from 1 to LIMIT_MESH_NODES */
	struct net_ip data_ip; /* what tasks see of clients whose address is not kept */
	bool ipv6;             /* a service has it; this changes only with a whole change */
};

/* In 240.0.0.0/4 or fd73:686f:616c::/96. It is never seen outside of the tunnel. */
struct net_ip net_mesh_pair(uint8_t family, uint32_t entry, uint32_t exit);
bool net_mesh_is_pair(const struct net_ip *ip);
/* Whether it is an address or a route such as the host's interface in the mesh has. */
bool net_mesh_is_route(const struct net_prefix *p);
/* A node is a peer of the overlay with this MAC and no address. */
struct net_mac net_mesh_mac(uint32_t node);
/* The host's interface in the mesh. */
void net_mesh_device(const struct net_host *h, char ret[NET_IFNAME_MAX]);

/* Sets the numbers of all nodes, this one among them. */
int net_mesh_nodes(const struct net_host *h, const struct net_mesh *m, const uint32_t *nodes,
		   size_t n, struct err *e);
/* Makes the change in one step; a whole one also connects the host. Connections stay. */
int net_mesh_change(const struct net_host *h, const struct net_mesh *m, const struct net_change *c,
		    struct err *e);
/* Whether the host still has the mesh's rules. */
bool net_mesh_stands(const struct net_host *h);
/* Takes down all of it, the overlay too. 0 when it is gone already. */
int net_mesh_remove(const struct net_host *h, struct err *e);
