/*
 * Networks.
 *
 * A network consists of the spec that a user gave and the resources that the allocator assigned.
 * The spec also describes the local networks of a host.
 */
#pragma once

#include "model/swarm/object.h"
#include "model/swarm/task_spec.h"

#define OPTION_MTU "com.docker.network.driver.mtu"

struct ipam_pool {
	char *subnet; /* CIDR; if empty in a spec, one is allocated */
	char *range;
	char *gateway;
	struct strmap aux;
	struct table_rest *rest;
};
extern const struct table ipam_pool_table;

struct ipam {
	char *driver;
	struct strmap options;
	LIST_OF(struct ipam_pool) config;
	struct table_rest *rest;
};
extern const struct table ipam_table;

/* The config-only network that provides this network's settings. */
struct config_from {
	char *network; /* its name, which each node resolves locally */
	struct table_rest *rest;
};
extern const struct table config_from_table;

/* The body of POST /networks/create. */
struct network_spec {
	char *name;
	struct strmap labels;
	char *driver; /* such as overlay, bridge or host */
	char *scope;  /* swarm, local */
	bool internal;
	bool attachable;
	bool ingress;
	bool config_only;
	struct config_from config_from;
	bool *enable_ipv4;
	bool enable_ipv6;
	struct strmap options;
	struct ipam ipam;
	struct table_rest *rest;
};
extern const struct table network_spec_table;

struct network {
	struct object o;
	struct network_spec spec;
	uint32_t vni;     /* VXLAN network identifier; 0 until allocated */
	struct ipam ipam; /* as allocated, with subnets and gateways filled in */
	bool pending_delete;
	bool automatic; /* the ingress network that the swarm created itself */
	struct table_rest *rest;
};
extern const struct table network_table;

/*
 * Returns whether `name` is "host" or "bridge". Every node has its own, and they are not cluster
 * objects, so services refer to them by name.
 */
bool network_is_predefined(const char *name);
/* Returns whether each node creates such a network for itself: bridge, macvlan or ipvlan. */
bool network_driver_is_local(const char *driver);
/* Returns whether `n`, which may be NULL, is an ingress network that has not been removed. */
bool network_is_ingress(const struct network *n);
/*
 * Returns whether another network may take this subnet of `n`. That holds for the subnets of the
 * ingress network that the user did not specify.
 */
bool network_subnet_is_movable(const struct network *n, const struct ipam_pool *config);
/*
 * Returns the subnets that `n` keeps other networks from using: the allocated ones, or those of its
 * spec until it has any. The ingress network gives up all but those of its spec.
 */
const struct ipam *network_ipam_held(const struct network *n);
