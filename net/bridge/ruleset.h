/*
 * The nftables table of one daemon, in the host's namespace: NAT to the outside, isolation between
 * bridges. Every change is one transaction. Whatever the number of networks there is one lookup a
 * packet: bridges and subnets are elements of sets, not rules. Internal to net.
 */
#pragma once

#include "base/buf.h"
#include "net/bridge/bridge.h"
#include "net/bridge/rules.h"
#include "net/kernel/host.h"

/*
 * Adds the bridge to the table, which is made if it is missing. In the thread's namespace. `fresh`
 * says that it is in no set yet: a transaction that also removes takes ten times as long.
 */
int nft_bridge_add(const struct net_host *h, const struct net_bridge *b, bool fresh, struct err *e);
int nft_bridge_remove(const struct net_host *h, const struct net_bridge *b, struct err *e);
int nft_members_set(const struct net_host *h, const struct net_members *m, struct err *e);
/* Drops what would be forwarded between foreign interfaces: see net_host.forward_guard. */
int nft_guard_add(const struct net_host *h, uint8_t family, struct err *e);
/* Rewrites the table from exactly these (no bridges: removes it), keeping a guard. */
int nft_reset(const struct net_host *h, const struct net_rules *r, struct err *e);
/* Appends what makes the table with its rules, whatever is there of it; its sets keep theirs. */
void nft_base(struct buf *s, const char *tag);
/* publish.c: appends what makes the table's part for published ports, with these. */
void nft_ports(struct buf *s, const char *tag, const struct net_port *v, size_t n);
