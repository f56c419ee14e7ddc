/*
 * Checks a bridge network's device for drift. See net/kernel/drift.h.
 */
#pragma once

#include "net/bridge/bridge.h"
#include "net/kernel/drift.h"

/* What the containers on a bridge need of its device. */
struct net_bridge_use {
	bool loopback[2]; /* ports are published over IPv4, IPv6 */
	bool openings;    /* links open ports although `icc` is off */
};

/*
 * Checks and repairs the device with its addresses, routes and sysctls, in the calling thread's
 * namespace. Addresses that others have added stay. Of a borrowed bridge, only what Shoal adds is
 * checked, and only while the bridge exists and is up.
 */
int net_bridge_check(const struct net_host *h, const struct net_bridge *b,
		     const struct net_bridge_use *use, struct net_drift *d, struct err *e);
