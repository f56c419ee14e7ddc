/*
 * Reads rtnetlink notifications about links, addresses, routes, policy rules and sysctls.
 *
 * A notification only says where to look; the checks of drift.h decide what is wrong. A socket
 * filter drops the routes of routing daemons in the kernel, so a BGP feed does not wake the daemon.
 */
#pragma once

#include "net/kernel/host.h"

/* What one notification is about. */
struct net_notice {
	int index;                 /* a link, or 0 */
	int master;                /* the bridge of that link, or 0 */
	char name[NET_IFNAME_MAX]; /* the link's name, if the link itself has changed */
	bool global; /* a policy rule, a route of another table, or a sysctl of all links */
	bool any;    /* anything may have changed, for example because notifications were lost */
};

/* Subscribes to a namespace's notifications. The socket, which the caller closes, keeps it alive.
 */
int net_monitor_open(int netns_fd, int *ret_fd, struct err *e);
/* Reads a limited number of notifications without blocking, and calls `fn` for each. */
void net_monitor_read(int fd, void (*fn)(void *arg, const struct net_notice *n), void *arg);
