/*
 * The defaults for local networks.
 */
#pragma once

#include "base/addr.h"
#include "model/swarm/network.h"

struct engine;

/* What is NULL, "" or 0 was not given. */
struct network_config {
	char *bip[2];        /* IPv4, IPv6: the address of the bridge, with its prefix's length */
	char *fixed_cidr[2]; /* the part of that subnet which containers get; or the subnet itself
			      */
	bool ipv6;
	bool *icc, *masquerade;
	char *ip; /* where ports are published */
	int64_t mtu;
	struct strs pools;   /* "base=10.10.0.0/16,size=24" */
	struct strs options; /* "DRIVER=KEY=VALUE" */
};

/* Never NULL. */
const struct network_config *network_config_of(struct engine *e);
/* Reads one of `pools`. */
int network_config_pool(const char *text, struct net_prefix *ret, uint8_t *ret_size, struct err *e);
/* Adds the default options of that driver which `options` lacks. */
void network_config_options(const struct network_config *c, const char *driver,
			    struct strmap *options);
/* Puts the subnets and options of the network "bridge" into an empty specification. */
void network_config_bridge(const struct network_config *c, struct network_spec *ret);
