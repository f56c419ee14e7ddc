/*
 * This daemon's nftables table as a whole: putting it back after another has taken it, or a part of
 * it, away. What is known stays with the caller. Called by the agent; see watch.h.
 */
#pragma once

#include <stddef.h>

#include "net/bridge.h"
#include "net/publish.h"

struct net_rules {
	const struct net_bridge *bridges; /* with all fields */
	size_t bridge_count;
	const struct net_port *ports;
	size_t port_count;
	bool mesh;  /* it is in use, so the host forwards even without a bridge */
	bool guard; /* net_host.forward_guard's; one that is there stays in any case */
};

/*
 * Makes the table anew from exactly these, in one transaction. With `if_broken` only where it, or
 * what its chains hold, is not there. Returns 1 when it was made, 0 when there was no need.
 */
int net_rules_restore(const struct net_host *h, const struct net_rules *r, bool if_broken,
		      struct err *e);
