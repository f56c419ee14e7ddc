/*
 * Restores the daemon's `inet` nftables table and sets its per-container entries.
 *
 * The agent holds the desired state and passes it in whenever net/firewall/watch.h reports that
 * another program has damaged the table.
 */
#pragma once

#include <stddef.h>

#include "base/table/table.h"
#include "net/bridge/bridge.h"
#include "net/bridge/publish.h"

/* A container on a borrowed bridge. Our rules apply only to these, not to other hosts on it. */
struct net_borrower {
	char bridge[NET_IFNAME_MAX];
	struct net_ip ip;
};

/* A container port that another container may reach although `icc` is off (--link). IPv4 only. */
struct net_opening {
	struct net_ip from, to;
	enum net_port_protocol protocol;
	uint16_t port;
};

struct net_device {
	char name[NET_IFNAME_MAX];
};

/* The per-container entries of the ruleset, other than published ports. */
struct net_members {
	LIST_OF(struct net_borrower) borrowers;
	LIST_OF(struct net_borrower) link_local; /* on any bridge; see link_local.h */
	LIST_OF(struct net_opening) openings;
	char bridge[NET_IFNAME_MAX];         /* the bridge that has or had the openings; "": none */
	LIST_OF(struct net_device) portless; /* borrowed bridges without published ports */
};
void net_members_done(struct net_members *m);
/* Replaces all per-container entries in one transaction, and updates the related sysctls. */
int net_members_set(const struct net_host *h, const struct net_members *m, struct err *e);

/* The desired state of the whole table. */
struct net_rules {
	const struct net_bridge *bridges; /* fully filled in */
	size_t bridge_count;
	const struct net_port *ports;
	size_t port_count;
	struct net_members members;
	bool mesh;  /* the routing mesh is in use, so the host forwards even without a bridge */
	bool guard; /* add the forward guard; an existing one is kept either way */
};

/*
 * Rebuilds the table from `r` in one transaction. With `if_broken`, does so only if the table, its
 * rules or one of the bridges' entries is missing. Returns 1 if it was rebuilt, 0 if not, or
 * -errno.
 */
int net_rules_restore(const struct net_host *h, const struct net_rules *r, bool if_broken,
		      struct err *e);

/*
 * Deletes the conntrack entries of flows that began while the table was missing: those to published
 * ports and those that leave a bridge. NAT is decided at a flow's first packet, so they would stay
 * untranslated for as long as they send. Uses only the bridges and ports of `r`.
 */
int net_rules_flows_forget(const struct net_host *h, const struct net_rules *r, struct err *e);
