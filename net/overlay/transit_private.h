/*
 * What the files of the transit namespace (transit.h) share. Internal to net.
 */
#pragma once

#include "net/kernel/link.h"
#include "net/overlay/transit.h"

#define TRANSIT_WIREGUARD "wg0"
#define TRANSIT_ESP "esp0"

/* Bytes that WireGuard adds to a packet. ESP adds at most three less. */
#define TRANSIT_OVERHEAD(family) ((family) == AF_INET ? 60u : 80u)

/* Opens the namespace, which is made, empty, if there is none. At any time, from any thread. */
int transit_netns(const struct net_host *h, int *ret_fd, struct err *e);
/* NULL: there is none of this address. */
const struct net_transit_peer *transit_peer_at(const struct net_transit_keys *keys,
					       const struct net_ip *addr);

/* wireguard.c. Gives the device its port, and a private key unless it has one. */
int wireguard_prepare(int netns_fd, uint16_t port, uint8_t ret_public[NET_KEY_LEN], struct err *e);
int wireguard_apply(int netns_fd, uint16_t port, const struct net_transit_keys *keys,
		    struct err *e);

/* esp.c. What binds this daemon's states and policies to its device. */
uint32_t esp_interface_id(const struct net_host *h);
/* Begins a new life unless the kernel still has the present one. -EOPNOTSUPP: no ESP. */
int esp_prepare(const struct net_host *h, struct net_transit *t, struct err *e);
/* -EAGAIN: keys were lost, and `t` may have a new life. */
int esp_apply(const struct net_host *h, struct net_transit *t, const struct net_transit_keys *keys,
	      struct err *e);
int esp_clear(const struct net_host *h, struct err *e);
