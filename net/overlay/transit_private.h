/*
 * Internals of the transit namespace (transit.h).
 *
 * Only net/overlay uses them.
 */
#pragma once

#include "base/table/table.h"
#include "net/kernel/link.h"
#include "net/overlay/transit.h"

#define TRANSIT_WIREGUARD "wg0"
#define TRANSIT_ESP "esp0"

/* WireGuard's overhead per packet, in bytes. ESP's maximum is three bytes less. */
#define TRANSIT_OVERHEAD(family) ((family) == AF_INET ? 60u : 80u)

/*
 * Opens the namespace, creating an empty one if necessary. Thread-safe. The caller closes *ret_fd.
 */
int transit_netns(const struct net_host *h, int *ret_fd, struct err *e);
/* The same, but returns -ENOENT instead of creating it. */
int transit_netns_open(const struct net_host *h, int *ret_fd, struct err *e);

/*
 * Sets the WireGuard device's port, generates a private key if it has none, and gets the public
 * key.
 */
int wireguard_prepare(int netns_fd, uint16_t port, uint8_t ret_public[NET_KEY_LEN], struct err *e);
/* Reconciles the device's peers with the WireGuard peers in `keys`. */
int wireguard_apply(int netns_fd, uint16_t port, const struct net_transit_keys *keys,
		    struct err *e);
/* What net_transit_save() writes. Its field numbers are on disk. */
struct wireguard_saved_peer {
	char *addr;
	struct bytes public_key, preshared_key;
};

struct transit_saved {
	char *addr;
	uint64_t history, version, epoch, oldest; /* as in struct net_transit */
	struct bytes private_key;                 /* empty without WireGuard */
	LIST_OF(struct wireguard_saved_peer) peers;
};

/* Fills in the device's private key and peers. */
int wireguard_export(int netns_fd, struct transit_saved *ret, struct err *e);
/* Sets them, and gets the public key. */
int wireguard_import(int netns_fd, const struct transit_saved *s, uint8_t ret_public[NET_KEY_LEN],
		     struct err *e);
/* Applies a saved configuration to a transport that has no keys yet, and updates `t`. */
int transit_import(const struct net_host *h, struct net_transit *t, const struct transit_saved *s,
		   struct err *e);
/* See net_transit_expire(). */
int wireguard_expire(int netns_fd, struct net_transit_sessions *sessions, struct err *e);

/* Returns the XFRM interface ID that ties this daemon's states and policies to its device. */
uint32_t esp_interface_id(const struct net_host *h);
/*
 * Begins a new life unless the kernel still has the current one. Returns -EOPNOTSUPP without ESP.
 */
int esp_prepare(const struct net_host *h, struct net_transit *t, struct err *e);
/*
 * Reconciles the states and policies. Returns -EAGAIN if keys were lost; `t` may then have a new
 * life.
 */
int esp_apply(const struct net_host *h, struct net_transit *t, const struct net_transit_keys *keys,
	      struct err *e);
/* Removes all of this daemon's states and policies, and the ledger. */
int esp_clear(const struct net_host *h, struct err *e);
