/*
 * Single containers in overlays: this node's side of model/swarm/lease.h. Nothing is stored for it,
 * as a new daemon finds its wishes in the containers' endpoints.
 */
#pragma once

#include "agent/network/state/state.h"

/* After the endpoints are loaded. The timer is nets->lease_timer. */
void leases_open(struct networks *nets);
void leases_free(struct networks *nets);

/* Whether there are managers who may know a network that this host does not. */
bool leases_possible(const struct networks *nets);
/*
 * Gets a lease in each of the container's networks that is not this host's own, and fills in their
 * ids. True: it lacks none, and `done` is not called.
 */
bool leases_take(struct networks *nets, struct container *c, engine_done done, void *arg);
/* The endpoint's id and addresses as they were granted, or NULL. */
const struct lease_request *lease_granted(const struct networks *nets, const char *container,
					  const char *network);
/* Gives back those in networks that the container has left, or `all`. False: there was none. */
bool leases_return(struct networks *nets, const struct container *c, bool all);
/* Waits, for a moment at most, until the managers have stored that. Never fails. */
void leases_await(struct networks *nets, engine_done done, void *arg);
void leases_renamed(struct networks *nets, const struct container *c);
