/*
 * The driver options of bridge, macvlan and ipvlan networks.
 *
 * The options have Docker's names and are parsed into a struct network_settings.
 */
#pragma once

#include "model/swarm/network.h"
#include "net/bridge/bridge.h"
#include "net/overlay/endpoint.h"

#define OPTION_BRIDGE_NAME "com.docker.network.bridge.name"
#define OPTION_BRIDGE_DEFAULT "com.docker.network.bridge.default_bridge"
#define OPTION_ICC "com.docker.network.bridge.enable_icc"
#define OPTION_MASQUERADE "com.docker.network.bridge.enable_ip_masquerade"
#define OPTION_BINDING "com.docker.network.bridge.host_binding_ipv4"
#define OPTION_IPV4 "com.docker.network.enable_ipv4"
#define OPTION_IPV6 "com.docker.network.enable_ipv6"

/* The parsed options of a network. */
struct network_settings {
	char device[NET_IFNAME_MAX];
	bool icc;
	bool masquerade;
	unsigned mtu;       /* bytes; 0 if not set */
	struct net_lan lan; /* for macvlan and ipvlan, where `device` is the parent */
	char iface_prefix[NET_IFNAME_MAX]; /* for container interfaces; "" means eth */
	struct net_bridge_access access;
	struct net_ip binding; /* default host address of ports; family 0: all */
	char unknown[80];      /* the first option that the driver does not know, or "" */
};

/*
 * Parses spec->options. Default device names derive from the network's `id`. Returns -EINVAL for an
 * invalid value.
 */
int network_settings_read(const struct network_spec *spec, const char *id,
			  struct network_settings *ret, struct err *e);
/* Parses the value of the boolean option `key`. */
int network_option_bool(const char *key, const char *text, bool *ret, struct err *e);
