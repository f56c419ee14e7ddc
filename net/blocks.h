/*
 * Rules of others that drop what Shoal carries, named with what helps. An accept of ours cannot
 * lift them: a packet passes only when every table lets it. Called by the agent for `info`.
 */
#pragma once

#include "base/table/table.h"
#include "net/bridge.h"

/*
 * Appends a sentence for each chain of the host's nftables rules that drops what containers of
 * these bridges send or are sent, or what other nodes send to the VXLAN port over the family
 * `tunnels` (0: nothing). Reads them all: some milliseconds.
 */
int net_blocks_find(const struct net_host *h, const struct net_bridge *bridges, size_t count,
		    uint8_t tunnels, struct strs *ret, struct err *e);
