/*
 * The daemon's settings for local networks.
 *
 * They cover the network "bridge", the pools that subnets are allocated from, and default driver
 * options, under dockerd's names. The functions here do no I/O and expect settings that have passed
 * network_config_check().
 */
#pragma once

#include "base/addr.h"
#include "model/swarm/network.h"

struct engine;

/* A member that is NULL, "" or 0 is not set. */
struct network_config {
	char *bip[2];        /* the bridge's IPv4 and IPv6 addresses, in CIDR notation */
	char *fixed_cidr[2]; /* the range for containers, or the subnet if `bip` is not set */
	char *gateway[2];    /* the containers' default router, if that is not the host */
	bool ipv6;
	bool forward_no_drop; /* no forward guard; see net_host.forward_guard */
	bool *icc, *masquerade, *ip6tables, *userland_proxy;
	char *ip; /* the default host address for published ports */
	int64_t mtu;
	struct strs pools;   /* "base=10.10.0.0/16,size=24" */
	struct strs options; /* "DRIVER=KEY=VALUE" */
};

/* Returns the engine's settings, never NULL. */
const struct network_config *network_config_of(struct engine *engine);
/* Parses one entry of `pools` into its base and the prefix length of its subnets. */
int network_config_pool(const char *text, struct net_prefix *ret, uint8_t *ret_size, struct err *e);
/* Adds the driver's default options to `options`, without replacing existing ones. */
void network_config_options(const struct network_config *c, const char *driver,
			    struct strmap *options);
/* Fills an empty specification with the subnets and options of the network "bridge". */
void network_config_bridge(const struct network_config *c, struct network_spec *ret);
