/*
 * Binds an endpoint's addresses to its port on a bridge in the host's namespace.
 *
 * Without this, another container could announce the addresses and receive what the host and the
 * HTTP proxy send to them. The entries are static, and do not depend on the host's firewall.
 */
#pragma once

#include "base/addr.h"
#include "net/kernel/drift.h"
#include "net/kernel/host.h"

struct net_binding {
	char port[NET_IFNAME_MAX]; /* "" if there is nothing to bind */
	struct net_mac mac;
	struct net_ip ip[2]; /* family 0 if none */
};

/* Does nothing if the port does not exist, or is in no bridge. */
int net_binding_add(const struct net_host *h, const struct net_binding *b, struct err *e);
/* Removes the neighbour entries, which outlive the port. */
int net_binding_remove(const struct net_host *h, const char *bridge, const struct net_binding *b,
		       struct err *e);
/*
 * Checks the bindings for drift. Call it after the checks of the bridge and its ports: what those
 * repair has often removed the entries too.
 */
int net_bindings_check(const struct net_host *h, const char *bridge, const struct net_binding *v,
		       size_t n, struct net_drift *d, struct err *e);
