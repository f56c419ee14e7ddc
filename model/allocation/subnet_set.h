/*
 * A set of subnets that finds overlaps and free subnets.
 *
 * It is a binary trie of both address families. Each node knows the largest free block below it, so
 * every operation takes time in proportion to the prefix length, however many subnets there are.
 * Members may be nested or repeated.
 */
#pragma once

#include <stddef.h>

#include "base/addr.h"

/* A zeroed struct is the empty set. */
struct subnet_set {
	struct subnet_node *roots[2]; /* IPv4 and IPv6 */
};

void subnet_set_done(struct subnet_set *set);
void subnet_set_add(struct subnet_set *set, const struct net_prefix *subnet);
/* Undoes one subnet_set_add() of this subnet, which must be a member. */
void subnet_set_remove(struct subnet_set *set, const struct net_prefix *subnet);
/* Returns whether a member overlaps `subnet`, and sets `ret` to such a member. */
bool subnet_set_overlaps(const struct subnet_set *set, const struct net_prefix *subnet,
			 struct net_prefix *ret);
/* Like subnet_set_overlaps(), but ignores members with a prefix length below `min_len`. */
bool subnet_set_overlaps_from(const struct subnet_set *set, const struct net_prefix *subnet,
			      unsigned min_len, struct net_prefix *ret);
/*
 * Finds a subnet of prefix length `len` in `pools` that overlaps no member. Within a pool, the
 * search starts after `after`, which may be NULL, and wraps around. Returns false if there is none.
 */
bool subnet_set_next(const struct subnet_set *set, const struct net_prefix *pools, size_t n_pools,
		     uint8_t len, const struct net_prefix *after, struct net_prefix *ret);
