/*
 * Finds rules in other firewalls that drop Shoal's traffic.
 *
 * A packet passes only if every nftables table accepts it, so Shoal's own rules cannot override
 * such a drop. `docker info` warns of certain drops, and a trace also shows possible ones.
 */
#pragma once

#include "base/table/table.h"
#include "net/bridge/bridge.h"

/* The kinds of tunnel traffic between this node and others. */
struct net_tunnels {
	uint8_t family; /* of VXLAN and the two below; 0: no tunnels */
	bool wireguard, esp;
	bool encrypted_only;       /* there is no plain VXLAN */
	struct net_ip local, peer; /* the two ends; family 0: unknown */
};

/* A connection from another host to a published port, and where this host sends it. */
struct net_inbound {
	const char *in, *out; /* interface names; `out` is NULL if the host itself accepts it */
	const char *protocol;
	struct net_ip at, to; /* the destination before and after translation */
	uint16_t at_port, to_port;
	bool needs_admission; /* it passes the input chains first (net/firewall/admission.h) */
};

/* The traffic to check, and the results. The caller frees those with strs_done(). */
struct net_diagnosis {
	const struct net_bridge *bridges;
	size_t n_bridges;
	LIST_OF(struct net_tunnels) tunnels;
	LIST_OF(struct net_inbound) inbound;
	struct strs drops;    /* a sentence for each chain that certainly drops some of it */
	struct strs may_drop; /* the same for each chain that may */
};

/* Evaluates the foreign filter chains. Reads the whole ruleset, which takes a few milliseconds. */
int net_firewall_examine(const struct net_host *h, struct net_diagnosis *d, struct err *e);
/* Appends a warning to `ret` for each certain drop of the bridges' or the tunnels' traffic. */
int net_firewall_diagnose(const struct net_host *h, const struct net_bridge *bridges, size_t count,
			  struct net_tunnels tunnels, struct strs *ret, struct err *e);
