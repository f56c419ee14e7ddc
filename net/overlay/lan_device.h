/*
 * A container's macvlan or ipvlan device. It has no end in the host's namespace by which it could
 * be removed, and a namespace that ends takes its time, during which its addresses stay in use. So
 * the container's namespace is kept beside the overlays' for as long as the endpoint exists.
 * Internal to net.
 */
#pragma once

#include "net/overlay/endpoint.h"
#include "net/kernel/link.h"

#define LAN_KEPT "endpoint-" /* and its id: the name of that file */

/* Finds or makes the device, without addresses. `nl_inner` is a socket in the container. */
int lan_device_create(const struct net_host *h, const struct net_lan *l,
		      const struct net_endpoint *ep, const struct net_mac *mac, int nl_inner,
		      struct err *e);
/* 0 also when it is gone already. */
int lan_device_remove(const struct net_host *h, const char *id, struct err *e);
