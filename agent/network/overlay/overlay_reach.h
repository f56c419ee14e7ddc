/*
 * What the containers of this host's overlays cannot reach because of how addresses were chosen.
 * The rest of such a network works, so it is told in `info` and not refused.
 */
#pragma once

#include "agent/network/state/state.h"

void overlay_reach_warnings(const struct networks *nets, struct strs *ret);
