/*
 * Virtual addresses of an overlay. The overlay's namespace on the client's node is their router: it
 * changes the destination and nothing else, so a task sees its client, and containers need nothing
 * of their own. Called by the agent, after net_overlay_create().
 */
#pragma once

#include "net/balance/balance.h"
#include "net/overlay/overlay.h"

struct net_vips {
	const char *overlay;                 /* its id */
	LIST_OF(struct net_prefix) gateways; /* the router's address in each subnet */
};

/* Makes the change in one step. Connections stay with their tasks. */
int net_vips_change(const struct net_host *h, const struct net_vips *v, const struct net_change *c,
		    struct err *e);
