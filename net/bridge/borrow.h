/*
 * A borrowed bridge: a device that the operator has made. It may carry other machines, or be the
 * host's uplink. It gets neither our alias nor our group, so no sweep takes it for ours. What is
 * added to it is marked in the kernel, so that only this is taken away again. Internal to net.
 */
#pragma once

#include "net/bridge/bridge.h"

/* All are called in the host's namespace. */

/* -ENODEV: it is missing, or no bridge of the operator's. -EINVAL: the network does not fit it. */
int borrow_find(const struct net_bridge *b, int nl, int *ret_index, struct err *e);
/* Brings it up, with the gateway's address in each subnet in which it had and has none. */
int borrow_raise(const struct net_bridge *b, int nl, int index, struct err *e);
int borrow_return(const struct net_bridge *b, int nl, struct err *e);

/* bridge.c: the host's address in the network (0: IPv4, 1: IPv6); family 0: it has none. */
struct net_prefix bridge_address(const struct net_bridge *b, int at);
/* publish.c: undoes what lets the host reach published ports at its loopback addresses. */
int ports_loopback_close(const char *device, struct err *e);
