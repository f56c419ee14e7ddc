/*
 * The host's interface in the routing mesh (mesh.h), and the routes through it.
 *
 * Call these functions in the host's namespace. Internal to net.
 */
#pragma once

#include "net/balance/mesh.h"
#include "net/bridge/mesh_filter.h"

#define MESH_PORT "host0"          /* the interface's peer, on the overlay's bridge */
#define MESH_PAIR_BASE 0xf0000000u /* the first IPv4 pair address */
#define MESH_NODE_BITS 14
#define MESH_NODE_MASK 0x3fffu /* the bits of a node number; all ones is the gateway */

/* Creates or updates the interface, its routes and the policy routing rules. */
int mesh_link_make(const struct net_host *h, const struct net_mesh *m, struct err *e);
/* Removes the policy routing rules. The interface and its routes disappear with the overlay. */
int mesh_policy_remove(struct err *e);
