/*
 * Warnings about address conflicts that affect overlays.
 *
 * Such a conflict makes some destinations unreachable while the rest of the network works, so it is
 * reported in `info` instead of being rejected.
 */
#pragma once

#include "agent/network/state/state.h"

void overlay_reach_warnings(const struct networks *nets, struct strs *ret);
