/*
 * A container's macvlan or ipvlan device.
 *
 * The device has no host side through which it could be removed, and the kernel destroys a
 * namespace asynchronously, during which its addresses stay in use. So the container's namespace is
 * bind-mounted in net_host.netns_dir for as long as the endpoint exists. Internal to net.
 */
#pragma once

#include "net/overlay/endpoint.h"
#include "net/kernel/link.h"

#define LAN_KEPT "endpoint-" /* the mount point's name, before the endpoint ID */

/* Finds or creates the device, without addresses. `nl_inner` is a socket in the container. */
int lan_device_create(const struct net_host *h, const struct net_lan *l,
		      const struct net_endpoint *ep, const struct net_mac *mac, int nl_inner,
		      struct err *e);
/* Removes the device and the mount. Returns 0 if they are already gone. */
int lan_device_remove(const struct net_host *h, const char *id, struct err *e);
