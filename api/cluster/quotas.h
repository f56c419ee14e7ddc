/*
 * The routes under /quotas.
 */
#pragma once

#include "api/cluster/swarm.h"

/* Registers them. `swarm` must outlive the router. */
void api_quotas_add(struct api_router *r, struct api_swarm *swarm);
