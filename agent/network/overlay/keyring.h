/*
 * What the managers have said of the nodes with encrypted overlays, and what the kernel is to make
 * of it: which cipher and key each pair uses. In memory alone. Pure; called by encryption.c.
 */
#pragma once

#include "model/swarm/encryption.h"
#include "net/overlay/transit.h"

struct keyring {
	struct keyring_entry *entries; /* by node */
	uint64_t history, version, epoch;
	bool whole;
};

struct keyring_plan {
	uint64_t life;                /* this node's, as the others know it; 0: there is no plan */
	struct net_transit_keys keys; /* the peers are in locked memory */
	size_t room;                  /* bytes of them */
	unsigned ciphers;             /* a bit for each that a peer has */
	struct net_ip stranger;       /* a node with which this one has no cipher in common */
};

void keyring_lay(struct keyring *r, const struct session_keys *m);
void keyring_clear(struct keyring *r);

void keyring_plan_make(const struct keyring *r, const char *node, struct keyring_plan *ret);
void keyring_plan_done(struct keyring_plan *p);

/* The enum net_cipher that `node` speaks with `other`, or why none. -EAGAIN: it is not known. */
int keyring_cipher(const struct keyring *r, const char *node, const char *other, struct err *e);
