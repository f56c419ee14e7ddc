/*
 * Renames the load balancers' nftables chains that release 0.1.0 left in the kernel.
 *
 * A new daemon does not rewrite a balancer's tables until it has a current list of services, and
 * not at all in an overlay that has none. So the chains are renamed in place at startup. That is
 * one transaction per namespace and changes no rule, so traffic is not affected. The `inet` table
 * needs no upgrade, because net_sweep() always replaces it. Internal to net.
 */
#pragma once

#include "net/kernel/host.h"

/* Upgrades the routing mesh's tables in the host's namespace. Idempotent. */
int chain_upgrade_host(const struct net_host *h, struct err *e);
/* Upgrades the tables in the overlay namespace `netns_fd`. Idempotent. */
int chain_upgrade_overlay(const struct net_host *h, int netns_fd, struct err *e);
