/*
 * The MTU that a user gave an overlay, against what this node's uplink carries. Tasks of an
 * encrypted overlay wait while it is too large. Those of a plain one run, and `info` warns.
 */
#pragma once

#include "agent/network/state/state.h"

/* Bytes; 0: none. */
unsigned overlay_mtu_asked(const struct engine_network_live *net);
/* 0, or -EAGAIN with what to do. */
int overlay_mtu_check(const struct engine_network_live *net, unsigned max, struct err *e);
void overlay_mtu_warnings(const struct networks *nets, struct strs *ret);
