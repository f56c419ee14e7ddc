/*
 * The addresses at which clouds serve a host's metadata and credentials.
 *
 * Most use IPv4's link-local range (RFC 3927), so the manual and the labels call all of them
 * link-local. The others are the providers' documented addresses.
 */
#pragma once

#include "base/addr.h"

/* Returns range number `i`, or NULL after the last. The ranges do not overlap. */
const struct net_prefix *metadata_range(size_t i);
/* Returns whether the address is in one of the ranges. */
bool net_ip_is_metadata(const struct net_ip *ip);
/* Returns whether all of the subnet is in one of the ranges. */
bool net_prefix_is_metadata(const struct net_prefix *p);
