/*
 * Checks an overlay's configured MTU against this node's uplink.
 *
 * If it is too large, the tasks of an encrypted overlay wait. Those of an unencrypted overlay run,
 * and `info` shows a warning.
 */
#pragma once

#include "agent/network/state/state.h"

/* Returns the configured MTU in bytes, or 0 if there is no valid one. */
unsigned overlay_mtu_asked(const struct engine_network_live *net);
/* Returns -EAGAIN if the configured MTU exceeds `max`, and otherwise 0. */
int overlay_mtu_check(const struct engine_network_live *net, unsigned max, struct err *e);
void overlay_mtu_warnings(const struct networks *nets, struct strs *ret);
