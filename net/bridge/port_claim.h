/*
 * Host ports that are reserved without a socket.
 *
 * A large range may need more descriptors than the daemon has. A claim replaces a port's socket: it
 * keeps the daemon's other containers and services from the port, but not other programs. These
 * functions may be called from any thread.
 */
#pragma once

#include "net/bridge/publish.h"

struct port_claim;

/* Claims a port that net_port_hold() has reserved. Close its socket only afterwards. */
struct port_claim *port_claim_new(const struct net_host *h, const struct net_port *p);
/* Releases the port. `claim` may be NULL. */
void port_claim_free(struct port_claim *claim);
bool port_is_claimed(const struct net_host *h, const struct net_port *p);

/* Returns whether only one of the two host ports can be bound at a time. */
bool ports_collide(const struct net_port *a, const struct net_port *b);
