/*
 * Notices what others take away of the host's nftables rules: `nft flush ruleset`, which Debian's
 * `nftables` service begins with, or `iptables -F`. By the kernel's own messages of each change, on
 * a descriptor for the agent's loop; net_rules_restore() and net_foreign_iptables() bring it back.
 */
#pragma once

#include "net/kernel/host.h"

/* What has happened since it was last asked. */
struct net_rules_seen {
	bool own;       /* something of this daemon's table was taken away by another */
	bool forward;   /* rules of iptables' FORWARD chains were */
	bool firewalld; /* its table was made, or made anew */
	bool others;    /* another has changed any rules */
	bool lost;      /* there was more than the kernel keeps for us: any of these may be true */
};

struct net_watch {
	int fd; /* readable when there is something; -1: not open */
	char table[NET_TAG_MAX + sizeof "shoal_"];
	struct net_rules_seen open; /* of a transaction whose end has not been read */
	bool open_guard;
	bool guard; /* the table has its guard (net_host.forward_guard), or had it when it went */
};

#define NET_WATCH_INIT ((struct net_watch){.fd = -1})

/* Close it with net_watch_close(). -errno: the kernel has no nftables, or tells nothing. */
int net_watch_open(const struct net_host *h, struct net_watch *ret, struct err *e);
void net_watch_close(struct net_watch *w);
/* Adds to `seen` what there is to read, up to a bound. Does not block. */
void net_watch_read(struct net_watch *w, struct net_rules_seen *seen);
