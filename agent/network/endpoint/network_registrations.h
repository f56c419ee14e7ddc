/*
 * Overlay registrations for standalone containers.
 *
 * A container that is not a task needs a registration from the managers to join an overlay. This is
 * the node's side of model/swarm/registration.h. Registrations are not stored; a restarted daemon
 * rebuilds them from the containers' endpoints.
 */
#pragma once

#include "agent/network/state/state.h"

/* Call after the endpoints are loaded and nets->registration_timer is initialized. */
void registrations_open(struct networks *nets);
void registrations_free(struct networks *nets);

/* Whether this node is in a swarm, whose managers may know networks that this host does not. */
bool registrations_possible(const struct networks *nets);
/*
 * Requests a registration for each of the container's overlays and unknown networks, and fills in
 * their IDs. Returns true, without calling `done`, if no registration is missing.
 */
bool registrations_take(struct networks *nets, struct container *c, engine_done done, void *arg);
/*
 * Returns the granted registration with its endpoint ID and addresses, or NULL. The result is
 * borrowed.
 */
const struct registration_request *registration_granted(const struct networks *nets,
							const char *container, const char *network);
/*
 * Releases the registrations in networks that the container has left, or all of them if `all` is
 * set. Returns whether there were any.
 */
bool registrations_return(struct networks *nets, const struct container *c, bool all);
/* Calls `done` once the managers confirm the releases, or after a short timeout. Never fails. */
void registrations_await(struct networks *nets, engine_done done, void *arg);
/* Has the managers remove the container's names from DNS. It keeps its addresses. */
void registrations_withdraw_names(struct networks *nets, const struct container *c);
/* Sends the container's new name to the managers. */
void registrations_renamed(struct networks *nets, const struct container *c);
