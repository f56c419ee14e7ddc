/*
 * The host's interface in the routing mesh, and the routes through it. Internal to net; see mesh.h.
 */
#pragma once

#include "net/balance/mesh.h"

#define MESH_PORT "host0"       /* the other end of the interface, on the overlay's bridge */
#define MESH_NODE_MASK 0x3fffu  /* the bits of a node's number; as one, it is the gateway */
#define MARK_ANSWER 0x73680002u /* of a packet on its way back to the entry */
#define MARK_ASKED 0x73680003u  /* of one that has come from an entry */

/* In the host's namespace. */
int mesh_link_make(const struct net_host *h, const struct net_mesh *m, struct err *e);
/* The same; the interface and its routes go with the overlay. */
int mesh_policy_remove(struct err *e);
