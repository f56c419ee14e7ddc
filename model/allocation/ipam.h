/*
 * IP address management.
 *
 * This file tracks which addresses of a subnet are in use, and finds free subnets in a pool. It is
 * deterministic. The manager's allocator uses it for overlays, and the agent for the host's bridge
 * networks.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/addr.h"
#include "base/err.h"
#include "model/swarm/network.h"

/*
 * The most addresses that a pool allocates from: the first ones of its subnet or range. Addresses
 * beyond them are only assigned on explicit request.
 */
#define ADDR_POOL_MAX (1u << 24)

/*
 * The addresses of one subnet. They are allocated round-robin, so that a released address is reused
 * as late as possible.
 */
struct addr_pool;

void addr_pool_free(struct addr_pool *p);

const struct net_prefix *addr_pool_subnet(const struct addr_pool *p);
/* Marks an address as used. Returns false if it is already in use or outside the subnet. */
bool addr_pool_take(struct addr_pool *p, const struct net_ip *ip);
/* Releases an address. Returns false if it was not in use. */
bool addr_pool_drop(struct addr_pool *p, const struct net_ip *ip);
/* Allocates the next free address. Returns false if the pool is exhausted. */
bool addr_pool_next(struct addr_pool *p, struct net_ip *ret);
/* Continues allocation after the highest address in use. Call it after rebuilding a pool. */
void addr_pool_rewind(struct addr_pool *p);
/* Returns the number of addresses in use, without the gateway and auxiliary addresses. */
size_t addr_pool_used(const struct addr_pool *p);

struct addr_pool_status {
	uint64_t unavailable; /* addresses of the subnet that are used or reserved */
	uint64_t available;   /* addresses that addr_pool_next() can still allocate */
};
struct addr_pool_status addr_pool_status(const struct addr_pool *p);

/*
 * Creates the pool for a configured subnet and range, and reserves its gateway and auxiliary
 * addresses. The gateway defaults to the first host address. If `ret_gateway` is not NULL, it
 * receives the gateway with the subnet's prefix length. Returns 0 or -EINVAL.
 */
int addr_pool_of(struct addr_pool **ret, const struct ipam_pool *config,
		 struct net_prefix *ret_gateway, struct err *e);
/*
 * Returns the prefix length if `config` requests only a size, with an unspecified address as in
 * 0.0.0.0/24 or ::/96. Otherwise returns -1.
 */
int ipam_pool_requested_len(const struct ipam_pool *config);
/* Validates `config` as addr_pool_of() does. A request for a size can name no address. */
int ipam_pool_check(const struct ipam_pool *config, struct err *e);
/* Validates `config`, and checks that it leaves at least one address for a container. */
int ipam_pool_capacity_check(const struct ipam_pool *config, struct err *e);
/* Returns -EINVAL for a multicast subnet, in which no container can have an address. */
int ipam_multicast_check(const struct net_prefix *subnet, struct err *e);
/* Returns whether the network's containers get addresses of this family. */
bool network_spec_has_family(const struct network_spec *s, uint8_t family);
/* Returns the family of the subnet. An unspecified subnet is IPv4 if the network has IPv4. */
uint8_t ipam_pool_family(const struct ipam_pool *config, const struct network_spec *s);

/* Like subnet_set_next() in subnet_set.h, for a set that is given as an array. */
bool subnet_next(const struct net_prefix *pools, size_t n_pools, uint8_t len,
		 const struct net_prefix *taken, size_t n_taken, const struct net_prefix *after,
		 struct net_prefix *ret);
