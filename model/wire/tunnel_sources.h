/*
 * The addresses from which a node's tunnel packets may arrive.
 *
 * Nodes accept tunnel traffic only from each other. A packet usually comes from its sender's data
 * path address, but NAT on the way can give it another one.
 */
#pragma once

#include "model/swarm/node.h"

#define TUNNEL_SOURCES_LABEL "shoal.tunnel.sources"

/* Validates the label among a node's labels. Returns 0 or -EINVAL. */
int tunnel_sources_check(const struct strmap *labels, struct err *e);
/*
 * Adds the node's sources other than its data path address to `ret`, in CIDR notation: its local
 * address behind NAT, the address from which its session arrives, and those in its label. `n` may
 * be NULL.
 */
void tunnel_sources_of(const struct node *n, struct strs *ret);
