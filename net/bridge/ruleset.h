/*
 * The nftables ruleset for bridge networks.
 *
 * The table `inet shoal_<tag>` in the host's namespace does outbound NAT and isolates the bridges
 * from each other. Bridges and subnets are set elements, not rules, so the cost per packet does not
 * depend on the number of networks. Each change is one transaction in the calling thread's
 * namespace. Internal to net.
 */
#pragma once

#include "base/buf.h"
#include "net/bridge/bridge.h"
#include "net/bridge/rules.h"
#include "net/kernel/host.h"

/*
 * Adds or updates a bridge, creating the table if necessary. Set `fresh` if the bridge is not in
 * the table yet. That avoids deletions, which make a transaction ten times slower.
 */
int nft_bridge_add(const struct net_host *h, const struct net_bridge *b, bool fresh, struct err *e);
int nft_bridge_remove(const struct net_host *h, const struct net_bridge *b, struct err *e);
int nft_members_set(const struct net_host *h, const struct net_members *m, struct err *e);
/* Write and remove the forward guard, for the families in net/firewall/guard.h's record. */
int nft_guard_add(const struct net_host *h, struct err *e);
int nft_guard_remove(const struct net_host *h, struct err *e);
/*
 * Replaces the table with `r`, keeping an existing forward guard. Removes the table if there is no
 * bridge, port or routing mesh.
 */
int nft_reset(const struct net_host *h, const struct net_rules *r, struct err *e);
/* Appends commands that create the table or rewrite its base rules. Set elements are kept. */
void nft_base(struct buf *s, const char *tag);
/* Like nft_base(), and adds the link-local filter and the rules that protect any tunnels. */
void nft_base_with_tunnels(struct buf *s, const struct net_host *h);
/* Appends commands that create the chains and maps for the published ports `v`. In publish.c. */
void nft_ports(struct buf *s, const struct net_host *h, const struct net_port *v, size_t n);
#define NFT_PORT_BYTES 300 /* the most that one port adds to a script */
