/*
 * Overlay leases for standalone containers.
 *
 * A container that is not a task needs a lease from the managers to join an overlay. This is the
 * node's side of model/swarm/lease.h. Leases are not stored; a restarted daemon rebuilds them from
 * the containers' endpoints.
 */
#pragma once

#include "agent/network/state/state.h"

/* Call after the endpoints are loaded and nets->lease_timer is initialized. */
void leases_open(struct networks *nets);
void leases_free(struct networks *nets);

/* Whether this node is in a swarm, whose managers may know networks that this host does not. */
bool leases_possible(const struct networks *nets);
/*
 * Requests a lease for each of the container's overlays and unknown networks, and fills in their
 * IDs. Returns true, without calling `done`, if no lease is missing.
 */
bool leases_take(struct networks *nets, struct container *c, engine_done done, void *arg);
/* Returns the granted lease with its endpoint ID and addresses, or NULL. The result is borrowed. */
const struct lease_request *lease_granted(const struct networks *nets, const char *container,
					  const char *network);
/*
 * Releases the leases in networks that the container has left, or all of them if `all` is set.
 * Returns whether there were any.
 */
bool leases_return(struct networks *nets, const struct container *c, bool all);
/* Calls `done` once the managers confirm the releases, or after a short timeout. Never fails. */
void leases_await(struct networks *nets, engine_done done, void *arg);
/* Has the managers remove the container's names from DNS. It keeps its addresses. */
void leases_withdraw_names(struct networks *nets, const struct container *c);
/* Sends the container's new name to the managers. */
void leases_renamed(struct networks *nets, const struct container *c);
