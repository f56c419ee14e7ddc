/*
 * The way of encrypted overlays between hosts. Their VXLAN sockets are not in the host's namespace
 * but in the transit namespace, whose only devices are wg0 (WireGuard) and esp0 (an XFRM
 * interface). Both drop what they have no key for, so no rule of a firewall is needed to keep clear
 * packets from leaving or from being accepted. Hosts have the same addresses inside as outside:
 * overlays' tables are those of plain ones. Called by the agent, one call at a time.
 */
#pragma once

#include <stddef.h>

#include "base/limits/encryption.h"
#include "base/addr.h"
#include "net/kernel/host.h"

#define NET_KEY_LEN 32 /* bytes */

/* This host's end. The kernel keeps all of it, so a daemon that starts finds it there. */
struct net_transit {
	struct net_ip addr;
	uint64_t life; /* part of all keys of ESP; drawn anew when their counters were lost */
	bool wireguard, esp;
	uint8_t public_key[NET_KEY_LEN];  /* of WireGuard; the private one is the kernel's alone */
	uint64_t history, version, epoch; /* of the keys that it was given last */
	uint64_t oldest;                  /* epoch that it sent with when it got `epoch` */
};

enum net_cipher { NET_WIREGUARD, NET_ESP };

struct net_transit_peer {
	struct net_ip addr;
	enum net_cipher cipher;
	uint32_t number; /* 1 to LIMIT_MESH_NODES, unique */
	uint64_t life;
	uint8_t public_key[NET_KEY_LEN];
	bool down; /* it would not hear of a change of keys */
	struct net_pair_key {
		uint64_t epoch;
		uint8_t secret[NET_KEY_LEN];
	} keys[LIMIT_OVERLAY_KEYS];
	size_t key_count;
	size_t sending; /* an index of `keys` */
};

struct net_transit_keys {
	uint64_t history, version, epoch;
	uint32_t number; /* this host's */
	struct net_transit_peer
		*peers; /* ordered by their addresses, each of which is there once */
	size_t count;
};

/*
 * Makes this host's end, or finds it. Ciphers that it has not are tried if `probe` says so, which
 * loads modules. -EOPNOTSUPP: the kernel has neither. -EADDRINUSE: WireGuard's port is taken.
 */
int net_transit_create(const struct net_host *h, const struct net_ip *addr, bool probe,
		       struct net_transit *ret, struct err *e);
/*
 * Makes its peers exactly these; those that stay lose no packet. -ESTALE: it had a later version,
 * and going back would use keys again whose counters are gone. -EAGAIN: keys of ESP were lost, and
 * `t` may have a new life, of which the peers have to hear.
 */
int net_transit_apply(const struct net_host *h, struct net_transit *t,
		      const struct net_transit_keys *keys, struct err *e);
/* With all keys. No encrypted overlay may be left, or be made meanwhile. */
int net_transit_remove(const struct net_host *h, struct err *e);
/* Whether there is something to remove. Does not block. */
bool net_transit_exists(const struct net_host *h);

/* The UDP port of WireGuard: the one beside VXLAN's. */
uint16_t net_transit_port(const struct net_host *h);
