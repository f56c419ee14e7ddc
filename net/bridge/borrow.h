/*
 * Networks on a borrowed bridge, which is a device that the operator created.
 *
 * Such a bridge may connect other hosts or be the host's uplink. It gets neither our alias nor our
 * device group, so the sweep never removes it. What we add to it is marked in the kernel, so that
 * only that is removed again. Call these functions in the host's namespace. Internal to net.
 */
#pragma once

#include "net/bridge/bridge.h"

/*
 * Finds the bridge and gets its index. Returns -ENODEV if it is missing or is not a foreign bridge,
 * and -EINVAL if its MTU or IPv6 setting does not suit the network.
 */
int borrow_find(const struct net_bridge *b, int nl, int *ret_index, struct err *e);
/*
 * Brings the bridge up and adds each gateway address, unless the operator manages that family's
 * addresses (net_bridge.addressed) or the bridge already has one in the subnet.
 */
int borrow_raise(const struct net_bridge *b, int nl, int index, struct err *e);
/* Removes the addresses and settings that we added. A missing bridge is not an error. */
int borrow_return(const struct net_bridge *b, int nl, struct err *e);

/* Returns the host's address on the bridge (`at` 0: IPv4, 1: IPv6), or family 0. In bridge.c. */
struct net_prefix bridge_address(const struct net_bridge *b, int at);
/* These return the MAC address, which is zero if any will do, and the MTU of our own bridge. */
struct net_mac bridge_mac(const struct net_bridge *b);
unsigned bridge_mtu(const struct net_bridge *b);
/* Undoes the settings that make published ports reachable on loopback addresses. In publish.c. */
int ports_loopback_close(const char *device, struct err *e);
