/*
 * Encrypted overlays: what nodes say of their tunnels, the swarm's keys, and what a node gets of
 * them. The swarm has a few keys, each with a rising epoch, which never leave the managers. A node
 * gets keys that are derived from these for each pair that it is part of. Pure.
 *
 * A rotation loses nothing because a node first takes a new epoch, then says so, and a pair sends
 * with an epoch only when the store has that word of both.
 */
#pragma once

#include "base/crypt/crypto.h"
#include "base/table/table.h"

#define OPTION_ENCRYPTED "encrypted" /* with any value, as in Docker */
#define OPTION_KEY_PERIOD "shoal.key-period"

#define OVERLAY_KEY_LEN SHA256_LEN

/* A node's end of the encrypted tunnels. Nothing in it is secret. */
struct tunnel_end {
	uint64_t
		life; /* drawn whenever its kernel starts to count packets anew; 0: it has no end */
	char *addr;
	struct bytes wireguard; /* its public key; empty: its kernel has no WireGuard */
	bool esp;
	uint64_t epoch;  /* the newest that its kernel has; 0: none yet */
	uint64_t oldest; /* the oldest epoch that it sent with when it got that one */
	struct table_rest *rest;
};
extern const struct table tunnel_end_table;

struct overlay_key {
	uint64_t epoch;
	struct bytes secret;
	int64_t made;   /* ns, of a key of the swarm */
	uint64_t nodes; /* how many the swarm had then */
	struct table_rest *rest;
};
extern const struct table overlay_key_table;

struct overlay_keys {
	struct overlay_key *v; /* the oldest first */
	size_t n;
};

struct tunnel_peer {
	char *node;
	uint32_t number; /* the node's */
	bool down;
	int64_t joined; /* ns */
	struct tunnel_end end;
	struct overlay_keys keys; /* of this pair alone */
	struct table_rest *rest;
};
extern const struct table tunnel_peer_table;

/* Nodes that have an end, the receiver among them, or that had one until now. */
struct session_keys {
	bool anew;        /* those that came before are to be forgotten */
	bool more;        /* the rest follows */
	uint64_t history; /* stands for the swarm and its generation, within which versions rise */
	uint64_t version; /* of the store */
	uint64_t epoch;   /* the newest */
	LIST_OF(struct tunnel_peer) peers;
	struct table_rest *rest;
};
extern const struct table session_keys_table;

struct cluster;
struct network_spec;

bool network_is_encrypted(const struct network_spec *s);
/* After how many ns the network wants new keys. 0 or -EINVAL. */
int network_key_period(const struct network_spec *s, int64_t *ret_ns, struct err *e);

/* Whether it is an end, and one that others can use. */
bool tunnel_end_is_sound(const struct tunnel_end *end);

uint64_t overlay_keys_history(const struct cluster *c);
/* Adds the keys that the two nodes share. */
void overlay_keys_of_pair(const struct cluster *c, const char *a, const char *b,
			  struct overlay_keys *ret);
/* The index of the key with which two nodes send that have these epochs. There must be a key. */
size_t overlay_keys_agreed(const struct overlay_keys *keys, uint64_t a, uint64_t b);
