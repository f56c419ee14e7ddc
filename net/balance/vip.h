/*
 * Virtual IPs of the services in an overlay.
 *
 * The overlay's namespace on the client's node acts as their router. It translates only the
 * destination, so a task sees the client's address and containers need no rules of their own. The
 * agent must first create the overlay with net_overlay_create().
 */
#pragma once

#include "net/balance/balance.h"
#include "net/kernel/drift.h"
#include "net/overlay/overlay.h"

struct net_vips {
	const char *overlay;                 /* the overlay's ID */
	LIST_OF(struct net_prefix) gateways; /* the router's address in each subnet */
};

/* Applies the change atomically. Established connections stay with their tasks. */
int net_vips_change(const struct net_host *h, const struct net_vips *v, const struct net_change *c,
		    struct err *e);
/* Checks and repairs the addresses and sysctls of the overlay's router. */
int net_vips_check(const struct net_host *h, const struct net_vips *v, struct net_drift *d,
		   struct err *e);
