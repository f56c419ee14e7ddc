/*
 * Answers remote clients whose address lies inside the subnet of one of the host's bridges.
 *
 * The host would route the replies into that bridge, and a reverse path filter would drop the
 * requests. So such a connection takes a "detour": while its packets are routed, the client's
 * address is replaced by a placeholder, which follows the default route. The address is restored
 * before any firewall's forward chain. Only these connections get a connection mark, which tells
 * them apart from those of a container with the same address. Internal to net.
 */
#pragma once

#include "base/buf.h"

#define DETOUR_MARK "0x73680004" /* the connection mark */

/* Appends the rules to a script for the `inet` table. They must come first in its chains. */
void detour_rules(struct buf *s, const char *tag);
