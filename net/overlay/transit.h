/*
 * The transport for encrypted overlays.
 *
 * Their VXLAN sockets are not in the host's namespace but in the transit namespace, whose only
 * routes lead to wg0 (WireGuard) and esp0 (an XFRM interface). Both devices drop packets for which
 * they have no key, so cleartext can neither leave nor enter, even without firewall rules. Hosts
 * have their data path addresses inside the namespace, also behind NAT, so encrypted and plain
 * overlays use the same peer tables. The agent must not call these functions concurrently.
 */
#pragma once

#include <stddef.h>

#include "base/addr.h"
#include "base/limits/network/encryption.h"
#include "net/kernel/host.h"

#define NET_KEY_LEN 32 /* bytes */

/*
 * This host's side of the transport. It is stored in the kernel, so it survives a daemon restart.
 */
struct net_transit {
	struct net_ip addr;   /* by which the peers know this host */
	struct net_ip source; /* of the encrypted packets; differs from `addr` behind NAT */
	uint64_t life; /* random input to all ESP keys; changes when their counters are lost */
	bool wireguard, esp;
	uint8_t public_key[NET_KEY_LEN];  /* WireGuard's */
	uint64_t history, version, epoch; /* of the keys that were last applied */
	uint64_t oldest;                  /* the epoch used for sending when `epoch` arrived */
};

enum net_cipher { NET_WIREGUARD, NET_ESP };

struct net_transit_peer {
	struct net_ip addr;
	enum net_cipher cipher;
	uint32_t number; /* 1 to LIMIT_MESH_NODES, unique */
	uint64_t life;
	uint8_t public_key[NET_KEY_LEN];
	bool down; /* the node is down and would miss a key rotation */
	struct net_pair_key {
		uint64_t epoch;
		uint8_t secret[NET_KEY_LEN];
	} keys[LIMIT_OVERLAY_KEYS];
	size_t key_count;
	size_t sending; /* index in `keys` of the key to send with */
};

struct net_transit_keys {
	uint64_t history, version, epoch;
	uint32_t number;                /* this host's node number */
	struct net_transit_peer *peers; /* sorted by address, without duplicates */
	size_t count;
};

/* What net_transit_expire() keeps between its calls. Zero-initialize it, and free `v`. */
struct net_transit_sessions {
	struct wireguard_session *v;
	size_t n;
};

/*
 * Creates or finds this host's side. With `probe`, also tries to set up missing ciphers, which
 * loads kernel modules. Returns -EOPNOTSUPP if the kernel supports neither cipher, and -EADDRINUSE
 * if WireGuard's port is taken.
 */
int net_transit_create(const struct net_host *h, const struct net_ip *addr,
		       const struct net_ip *source, bool probe, struct net_transit *ret,
		       struct err *e);
/*
 * Replaces the peers; unchanged peers lose no packets. Returns -ESTALE if a later version was
 * already applied, because going back would reuse keys whose counters are gone. Returns -EAGAIN if
 * ESP keys were lost; `t` may then have a new life, which must be announced to the peers.
 */
int net_transit_apply(const struct net_host *h, struct net_transit *t,
		      const struct net_transit_keys *keys, struct err *e);
/*
 * Resets the WireGuard peers whose sessions have expired, so that they accept handshakes from a
 * node whose clock was set back (wireguard_expiry.h). Call it every few seconds. It needs no keys.
 */
int net_transit_expire(const struct net_host *h, struct net_transit_sessions *sessions,
		       struct err *e);
/* Writes WireGuard's keys and the versions in `t` to a file that only the owner can read. */
int net_transit_save(const struct net_host *h, const struct net_transit *t, const char *path,
		     struct err *e);
/*
 * Loads that file into a transport that has no keys yet, and updates `t`. It does nothing if the
 * file is missing, or was saved at another address.
 */
int net_transit_restore(const struct net_host *h, struct net_transit *t, const char *path,
			struct err *e);
/* Removes the transport and all keys. No encrypted overlay may exist or be created meanwhile. */
int net_transit_remove(const struct net_host *h, struct err *e);
/* Returns whether the transit namespace exists. Does not block. */
bool net_transit_exists(const struct net_host *h);

/* Tests ESP by adding a state to this thread's namespace, which must be a temporary one. */
int net_esp_probe(struct err *e);

/* Returns WireGuard's UDP port, which is next to the VXLAN port. */
uint16_t net_transit_port(const struct net_host *h);
/* Returns a copy of `h` whose probes (tunnel_probe.h) go to WireGuard's port. */
struct net_host net_transit_port_host(const struct net_host *h);
