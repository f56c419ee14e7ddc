/*
 * Chooses an overlay's MTU.
 *
 * By default it fits the smallest uplink of the swarm, which the mesh's table carries, and running
 * containers follow when that changes. If a configured MTU is too large for this node's uplink, the
 * tasks of an encrypted overlay wait. Those of an unencrypted overlay run, and `info` shows a
 * warning.
 */
#pragma once

#include "agent/network/state/state.h"

/* Returns the configured MTU in bytes, or 0 if there is no valid one. */
unsigned overlay_mtu_configured(const struct engine_network_live *net);
/* Sets o->mtu and o->mtu_limit. The other members must be set. */
void overlay_mtu_choose(const struct engine_network_live *net, struct net_overlay *o);
/* Raises the overlays again whose MTU limit has changed. */
void overlay_mtu_follow(struct networks *nets);

/* The local containers of an overlay, each with its own descriptor. */
struct overlay_members {
	struct net_overlay_member *v;
	size_t n;
};
void overlay_members_get(const struct engine_network_live *net, struct overlay_members *ret);
void overlay_members_done(struct overlay_members *m);

/* Returns -EAGAIN if the configured MTU exceeds `max`, and otherwise 0. */
int overlay_mtu_check(const struct engine_network_live *net, unsigned max, struct err *e);
void overlay_mtu_warnings(const struct networks *nets, struct strs *ret);
