/*
 * Keeps containers from link-local addresses, and the others of base/metadata_addr.h.
 *
 * Clouds serve a host's credentials at such an address, and NAT makes a container look like its
 * host. The filter is in the host's namespace, because a container with CAP_NET_RAW can bypass the
 * routes and rules of its own. A set lists the containers that are exempt, so starting any other
 * changes no rule. Internal to net.
 */
#pragma once

#include "base/buf.h"
#include "net/bridge/rules.h"

/* Appends commands that write the filter into the `inet` table. The exemptions are kept. */
void link_local_rules(struct buf *s, const char *tag);
/* Appends commands that replace the exemptions with those of `m`. */
void link_local_exemptions(struct buf *s, const char *tag, const struct net_members *m);
