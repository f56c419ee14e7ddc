/*
 * IP forwarding, and the guard that keeps it from turning the host into a router.
 *
 * If Shoal enables forwarding for a family, the forward guard drops what the host would not have
 * forwarded without Shoal. The operator overrides it in three ways: with accept rules in iptables
 * (net/firewall/exemptions.h), by enabling forwarding too, and with net_host.forward_guard.
 * Writing 1 over 1 changes nothing that the kernel would report, so the sysctls are watched with
 * inotify. These functions act on the calling thread's namespace.
 */
#pragma once

#include "base/table/table.h"
#include "net/kernel/host.h"

struct net_drift;

#define FORWARD_SYSCTLS 3

/* Notices when another program writes to the sysctls that enable forwarding. */
struct net_forward_watch {
	int fd; /* readable after such a write; -1 if inotify is not available */
	struct {
		int fd; /* keeps the watched inode from being replaced */
		int watch;
		bool written;
	} sysctls[FORWARD_SYSCTLS];
	struct strs exemptions; /* as of the last net_guard_update() */
};

/* Does not block. On failure, the watch is still valid but notices nothing. */
int net_forward_watch_open(struct net_forward_watch *w, struct err *e);
void net_forward_watch_close(struct net_forward_watch *w);

/*
 * Enables forwarding for one family, after adding the forward guard if net_host.forward_guard is
 * set. Interfaces that accepted router advertisements continue to do so.
 */
int net_forward_on(const struct net_host *h, uint8_t family, struct err *e);
/* Checks and repairs what net_forward_on() sets. */
int net_forward_check(const struct net_host *h, uint8_t family, struct net_drift *d, struct err *e);

/*
 * Lifts the guard of each family whose forwarding another program has enabled, and renews its
 * exemptions. Unless `rules_changed`, only iptables-legacy is read, which sends no notifications.
 * h->forward_watch must be set.
 */
int net_guard_update(const struct net_host *h, bool rules_changed, struct err *e);
