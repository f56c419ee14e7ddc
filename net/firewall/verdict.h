/*
 * What nftables rules of others would do with a packet, as far as their text tells: a reader of
 * libnftables' JSON. What it cannot judge (sets, limits, ports) counts for the rules: nobody is to
 * be accused who may let it pass. Pure. Internal to net.
 */
#pragma once

#include <jansson.h>
#include <stdbool.h>

#include "base/addr.h"

/* The first packet of a connection; what is not known is NULL, "" or 0. */
struct verdict_packet {
	const char *in, *out;         /* interfaces; out NULL: it is for the host itself */
	unsigned in_group, out_group; /* of these */
	bool ipv6;
	struct net_ip from, to;
	const char *protocol;
	unsigned port; /* that it goes to */
	bool dnat;     /* another address was put in for the one it was sent to */
};

/* Whether a base chain drops the packet. `rules` is the list that "nftables" holds. */
bool verdict_drops(const json_t *rules, const json_t *chain, const struct verdict_packet *p);
