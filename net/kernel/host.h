/*
 * The host context that the functions of net operate on.
 *
 * Functions that take a `struct net_host` block unless they say otherwise, so call them on the
 * thread pool. They are thread-safe and idempotent: repeating a call after a crash gives the same
 * state.
 *
 * Every kernel object that they create carries the daemon's tag, in a link's alias
 * ("shoal:<tag>:<kind>:<id>") or a table's name ("shoal_<tag>"). Several daemons can therefore
 * share a namespace, and net_sweep() can identify its own objects.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

#define NET_TAG_MAX 8     /* characters in a tag */
#define NET_IFNAME_MAX 16 /* bytes in an interface name, including the NUL */
#define NET_VXLAN_PORT 4789
#define NET_MESH_VNI 4095 /* the routing mesh's; managers allocate VNIs above it */

struct net_host {
	int netns_fd;          /* the host's network namespace; -1: the calling thread's */
	const char *tag;       /* 1 to 8 of [a-z0-9]; unique among the daemons in this namespace */
	const char *netns_dir; /* <exec-root>/netns, where overlay namespaces are mounted */
	uint16_t vxlan_port;   /* UDP port; 0 means NET_VXLAN_PORT */
	bool tunnels; /* the node is in a swarm, so containers must not send to that port */
	/*
	 * If we have to enable IP forwarding, drop traffic forwarded between interfaces that are
	 * not Shoal's, like dockerd with ip-forward-no-drop=false.
	 */
	bool forward_guard;
	bool firewalled; /* its firewall decides on published ports (net/firewall/admission.h) */
	struct net_forward_watch *forward_watch; /* see net/bridge/forwarding.h; may be NULL */
};

/* Validates the tag, which goes into nftables scripts. Returns 0 or -EINVAL. */
int net_host_check(const struct net_host *h, struct err *e);
/* Derives a stable 8-character tag from any text, such as the daemon's exec-root. */
void net_tag_from(const char *text, char ret[NET_TAG_MAX + 1]);
