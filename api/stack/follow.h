/*
 * The routes below /follows, for stacks that follow a git branch.
 */
#pragma once

#include "api/cluster/swarm.h"

void api_follows_add(struct api_router *r, struct api_swarm *swarm);
