/*
 * Predicts whether another firewall's nftables rules would drop a packet.
 *
 * This is a pure evaluator for libnftables' JSON output. Some expressions cannot be evaluated, such
 * as named sets and rate limits, so it reports a drop only if the drop is certain. Internal to net.
 */
#pragma once

#include <jansson.h>
#include <stdbool.h>

#include "base/addr.h"

/* The first packet of a connection. Unknown fields are NULL, "" or 0. */
struct verdict_packet {
	const char *in, *out;         /* interface names; `out` is NULL for local delivery */
	unsigned in_group, out_group; /* their device groups */
	bool ipv6;
	struct net_ip from, to;
	const char *protocol;
	unsigned port; /* destination port */
	bool dnat;     /* the destination address was translated */
};

/* Returns whether the base chain drops the packet. `rules` is the JSON array under "nftables". */
bool verdict_drops(const json_t *rules, const json_t *chain, const struct verdict_packet *p);
