/*
 * Limits of the tunnels between nodes.
 */
#pragma once

#define LIMIT_TUNNEL_SOURCES 16  /* addresses and subnets in a node's label shoal.tunnel.sources */
#define LIMIT_TUNNEL_REFUSED 256 /* senders that the tunnel filter remembers having refused */
#define LIMIT_UPLINK_MTU_MIN 576 /* bytes; no node can lower the swarm's MTU further */

/* Reported by a node that cannot read its uplink's MTU. 0 marks a node of an earlier release. */
#define UPLINK_MTU_UNKNOWN 65535u
