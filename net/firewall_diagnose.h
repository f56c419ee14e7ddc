/*
 * Finds rules in other firewalls that drop Shoal's traffic.
 *
 * A packet passes only if every nftables table accepts it, so Shoal's own rules cannot override
 * such a drop. The agent reports the offending chain, with a command that fixes it, in `docker
 * info`.
 */
#pragma once

#include "base/table/table.h"
#include "net/bridge/bridge.h"

/* The kinds of tunnel traffic that other nodes send to this one. */
struct net_tunnels {
	uint8_t family; /* of VXLAN and the two below; 0: no tunnels */
	bool wireguard, esp;
};

/*
 * Appends a warning to `ret` for each foreign chain that drops traffic to or from containers on
 * `bridges`, or tunnel traffic from other nodes. Reads the host's whole ruleset, which takes a few
 * milliseconds.
 */
int net_firewall_diagnose(const struct net_host *h, const struct net_bridge *bridges, size_t count,
			  struct net_tunnels tunnels, struct strs *ret, struct err *e);
/*
 * Like net_firewall_diagnose(), but for external traffic to a published port that is forwarded
 * through `device`. If `device` is NULL, only the tunnels are checked.
 */
int net_firewall_diagnose_inbound(const struct net_host *h, const char *device, uint8_t family,
				  struct net_tunnels tunnels, struct strs *ret, struct err *e);
