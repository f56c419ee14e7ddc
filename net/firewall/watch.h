/*
 * Detects when other programs remove nftables rules that Shoal needs.
 *
 * Typical causes are `nft flush ruleset`, with which Debian's nftables service starts, and
 * `iptables -F`. The kernel reports each change on a netlink socket that the agent's event loop
 * polls. net_rules_restore() and net_foreign_iptables() then restore the rules.
 */
#pragma once

#include "net/kernel/host.h"

/* Changes that other programs have made. */
struct net_rules_seen {
	bool own;       /* something was deleted from one of this daemon's tables */
	bool forward;   /* rules were deleted from an iptables FORWARD chain */
	bool firewalld; /* firewalld's table was created or recreated */
	bool others;    /* any rule was changed */
	bool lost;      /* notifications were lost, so any of the above may be true */
};

struct net_watch {
	int fd; /* readable when there are notifications; -1: not open */
	char table[NET_TAG_MAX + sizeof "shoal_"];
	struct net_rules_seen open; /* changes in the transaction being read */
	bool open_guard;
	bool guard; /* the table had the forward guard after our last transaction */
};

#define NET_WATCH_INIT ((struct net_watch){.fd = -1})

/* Subscribes to notifications. Fails if the kernel has no nftables. Undo with net_watch_close(). */
int net_watch_open(const struct net_host *h, struct net_watch *ret, struct err *e);
void net_watch_close(struct net_watch *w);
/* Reads a limited number of notifications without blocking, and adds them to `seen`. */
void net_watch_read(struct net_watch *w, struct net_rules_seen *seen);
