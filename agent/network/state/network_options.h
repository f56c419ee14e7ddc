/*
 * The driver options of a network.
 */
#pragma once

#include "model/swarm/network.h"
#include "net/bridge/bridge.h"
#include "net/overlay/endpoint.h"

#define OPTION_BRIDGE_NAME "com.docker.network.bridge.name"
#define OPTION_BRIDGE_DEFAULT "com.docker.network.bridge.default_bridge"
#define OPTION_ICC "com.docker.network.bridge.enable_icc"
#define OPTION_MASQUERADE "com.docker.network.bridge.enable_ip_masquerade"
#define OPTION_MTU "com.docker.network.driver.mtu"
#define OPTION_BINDING "com.docker.network.bridge.host_binding_ipv4"
#define OPTION_IPV4 "com.docker.network.enable_ipv4"
#define OPTION_IPV6 "com.docker.network.enable_ipv6"

/* What a network's options say. */
struct network_settings {
	char device[NET_IFNAME_MAX];
	bool icc;
	bool masquerade;
	unsigned mtu;                      /* bytes; 0: not given */
	struct net_lan lan;                /* of macvlan and ipvlan; `device` is the parent then */
	char iface_prefix[NET_IFNAME_MAX]; /* of interfaces in containers; "": eth */
	struct net_bridge_access access;
	struct net_ip
		binding; /* where ports are published that name no address; family 0: everywhere */
};

int network_settings_read(const struct network_spec *spec, const char *id,
			  struct network_settings *ret, struct err *e);
int network_option_bool(const char *key, const char *text, bool *ret, struct err *e);
