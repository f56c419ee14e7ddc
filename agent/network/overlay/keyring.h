/*
 * The keys of the nodes that have encrypted overlays.
 *
 * The keyring holds what the managers sent. A plan derived from it lists the cipher
 * and keys to use with each peer. This file does no I/O; encryption.c applies the plan.
 */
#pragma once

#include "model/swarm/encryption.h"
#include "net/overlay/transit.h"

struct keyring {
	struct keyring_entry *entries; /* keyed by node ID */
	uint64_t history, version, epoch;
	bool whole;
};

struct keyring_plan {
	uint64_t life; /* of this node's endpoint, as the others know it; 0 if there is no plan */
	struct net_transit_keys keys; /* the peers are in locked memory */
	size_t peers_size;            /* the size of keys.peers, in bytes */
	unsigned ciphers;             /* one bit for each cipher in use */
	struct net_ip incompatible;   /* a node that has no cipher in common with this one */
};

/* Applies a message from the managers. Invalid peers are dropped. */
void keyring_apply(struct keyring *r, const struct session_keys *m);
void keyring_clear(struct keyring *r);

/* Returns the node's entry, or NULL. */
const struct tunnel_peer *keyring_peer(const struct keyring *r, const char *node);
/* Returns the entry after `p`, and the first one after the last or NULL. NULL if there is none. */
const struct tunnel_peer *keyring_peer_after(const struct keyring *r, const struct tunnel_peer *p);

/*
 * Builds the plan for `node`, which is empty until the keyring is complete and includes that node.
 */
void keyring_plan_make(const struct keyring *r, const char *node, struct keyring_plan *ret);
void keyring_plan_done(struct keyring_plan *p);

/*
 * Returns the enum net_cipher that `node` uses with `other`, or a negative errno. -EAGAIN means
 * that the keys have not arrived yet.
 */
int keyring_cipher(const struct keyring *r, const char *node, const char *other, struct err *e);
