/*
 * This daemon's nftables table as a whole: putting it back after another has taken it, or a part of
 * it, away. What is known stays with the caller. Called by the agent; see watch.h.
 */
#pragma once

#include <stddef.h>

#include "base/table/table.h"
#include "net/bridge/bridge.h"
#include "net/bridge/publish.h"

/* A container on a borrowed bridge. Rules there are about these alone, not about other machines. */
struct net_borrower {
	char bridge[NET_IFNAME_MAX];
	struct net_ip ip;
};

/* A port of one container that another may reach although `icc` is off. IPv4. */
struct net_opening {
	struct net_ip from, to;
	enum net_port_protocol protocol;
	uint16_t port;
};

struct net_device {
	char name[NET_IFNAME_MAX];
};

/* What the rules say about single containers, beside their published ports. */
struct net_members {
	LIST_OF(struct net_borrower) borrowers;
	LIST_OF(struct net_opening) openings;
	char bridge[NET_IFNAME_MAX];         /* on which the openings are, or were; "": none */
	LIST_OF(struct net_device) portless; /* borrowed bridges to which no published port leads */
};
void net_members_done(struct net_members *m);
/* Makes them exactly these, in one transaction. */
int net_members_set(const struct net_host *h, const struct net_members *m, struct err *e);

struct net_rules {
	const struct net_bridge *bridges; /* with all fields */
	size_t bridge_count;
	const struct net_port *ports;
	size_t port_count;
	struct net_members members;
	bool mesh;  /* it is in use, so the host forwards even without a bridge */
	bool guard; /* net_host.forward_guard's; one that is there stays in any case */
};

/*
 * Makes the table anew from exactly these, in one transaction. With `if_broken` only where it, what
 * its chains hold, or one of the bridges is not there. Returns 1 when it was made, 0 when there was
 * no need.
 */
int net_rules_restore(const struct net_host *h, const struct net_rules *r, bool if_broken,
		      struct err *e);
