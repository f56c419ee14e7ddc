/*
 * Lets containers on a bridge with `icc` off reach each other's published ports.
 *
 * The ports of such a bridge are isolated. Traffic to a published port is normally routed, so the
 * isolation does not apply to it. But br_netfilter bridges a packet whose new destination is on the
 * bridge that it came from, and then it does. Where br_netfilter is loaded, the bridge port of a
 * container that publishes ports is therefore not isolated. It is in HAIRPIN_GROUP instead, and
 * these rules drop every frame between it and another port that does not belong to a DNAT
 * connection. Internal to net.
 */
#pragma once

#include "base/err.h"
#include "net/kernel/host.h"

#define HAIRPIN_GROUP 0x73680002u

/*
 * Installs the rules in the calling thread's namespace, unless they exist. Returns false if they
 * are not needed or cannot be installed; the bridge port must then be isolated.
 */
bool hairpin_rules_ensure(const struct net_host *h);
/* Removes the rules. No bridge port may be in HAIRPIN_GROUP. */
void hairpin_rules_remove(const struct net_host *h);
