/*
 * Predicts whether another firewall's nftables rules would drop a packet.
 *
 * This is a pure evaluator for nft's JSON output. It cannot evaluate some expressions, such
 * as named sets and rate limits, so it tells a certain drop from a possible one. Internal to net.
 */
#pragma once

#include <jansson.h>
#include <stdbool.h>

#include "base/addr.h"

/* A packet as one hook sees it. Unknown fields are "" or 0. */
struct verdict_packet {
	const char *in, *out;         /* interface names; NULL if the packet has none there */
	unsigned in_group, out_group; /* their device groups */
	bool ipv6;
	struct net_ip from, to;
	const char *protocol;
	unsigned port; /* destination port */
	bool to_local; /* the destination is known to be an address of this host */
	bool dnat;     /* the connection's destination was translated */
	bool reply;    /* false for the first packet of a connection */
	/* The client is in no rule's list of sources, unless that rule also names the port. */
	bool from_public;
	/* If set, it is lowered so that the ports from `port` up to it have the same verdict. */
	unsigned *last_alike;
};

#define VERDICT_UNUSED_PORT 49152 /* stands for a port that no rule names */

enum verdict { VERDICT_PASSES, VERDICT_UNKNOWN, VERDICT_DROPS };

/* Evaluates a base chain. `rules` is the JSON array under "nftables". */
enum verdict verdict_of(const json_t *rules, const json_t *chain, const struct verdict_packet *p);
/* Returns the string under `key`, or "". */
const char *verdict_text(const json_t *o, const char *key);
