/*
 * Rules of others that drop what Shoal carries, named with what helps. An accept of ours cannot
 * lift them: a packet passes only when every table lets it. Called by the agent for `info`.
 */
#pragma once

#include "base/table/table.h"
#include "net/bridge/bridge.h"

/* What other nodes send to this one. */
struct net_tunnels {
	uint8_t family; /* 0: nothing; otherwise VXLAN, and these: */
	bool wireguard, esp;
};

/*
 * Appends a sentence for each chain of the host's nftables rules that drops what containers of
 * these bridges send or are sent, or what other nodes send. Reads them all: some milliseconds.
 */
int net_firewall_diagnose(const struct net_host *h, const struct net_bridge *bridges, size_t count,
			  struct net_tunnels tunnels, struct strs *ret, struct err *e);
/* The same for what comes from outside to a published port, and goes on by `device` (or NULL). */
int net_firewall_diagnose_inbound(const struct net_host *h, const char *device, uint8_t family,
				  struct net_tunnels tunnels, struct strs *ret, struct err *e);
