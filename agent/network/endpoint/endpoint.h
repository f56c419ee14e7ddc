/*
 * The internal steps of reconciling a container's endpoints with c->networks.
 *
 * network_follow.c runs them in order. A container has at most one such change in progress.
 */
#pragma once

#include "agent/network/state/state.h"
#include "net/policy/binding.h"

struct net_eps {
	struct net_ep **v;
	size_t n;
};

/* network_check.c */

/*
 * Resolves the networks that did not exist when the container was created. Returns -ENOENT if one
 * is still missing.
 */
int network_container_find(struct networks *nets, struct container *c, struct err *e);
/* Puts an isolated task on the current gateway bridge, which must be ready. */
void network_container_isolate(struct networks *nets, struct container *c);

/* network_sandbox.c */

/* Frees an endpoint with its names, addresses and database row. It must have no devices left. */
void ep_release(struct net_ep *ep);
/* Frees the sandbox and its endpoints in memory. Database rows and devices stay. */
void sandbox_free(struct net_sandbox *sandbox);
/*
 * Reserves the missing endpoints and their addresses, either all or none, and then the published
 * ports. The new endpoints stay reserved if only the ports fail.
 */
int sandbox_reserve(struct networks *nets, const struct container *c, struct net_sandbox **ret,
		    struct err *e);
/* Whether the container needs an endpoint on the gateway bridge for its default route. */
bool container_needs_gateway(const struct networks *nets, const struct container *c);
/* Records the addresses and ports in `c` for inspect, or clears them if `sandbox` is NULL. */
void sandbox_show(const struct net_sandbox *sandbox, struct container *c);
/* These register and unregister the container's DNS names in its local networks. */
void sandbox_names_add(struct net_sandbox *sandbox, const struct container *c);
void sandbox_names_remove(struct net_sandbox *sandbox);

/* Returns the endpoint that should have the default route, or NULL. */
struct net_ep *sandbox_gateway_next(const struct net_sandbox *sandbox, const struct container *c);
/*
 * Returns the endpoint with the default route for a family, or NULL. This is the gateway endpoint,
 * unless that has no address of the family.
 */
struct net_ep *sandbox_default_route(const struct net_sandbox *sandbox, int at);
/* Returns the endpoint's router for a family. The result has family 0 if there is none. */
struct net_ip ep_router(const struct net_ep *ep, int at);
/*
 * Reassigns the default route in memory, and moves endpoints that are no longer wanted to `gone`.
 */
void sandbox_settle(struct net_sandbox *sandbox, const struct container *c, struct net_eps *gone);

/* network_prepare.c. `done` is never called from within the functions from here on. */

/* Waits for registrations, subnets and the gateway bridge, and then calls sandbox_reserve(). */
void sandbox_prepare(struct networks *nets, struct container *c, engine_done done, void *arg);
/* Resumes the starts that were taken from `nets->waiters`. */
void sandbox_prepare_retry(struct prepare *waiters);

/* network_connect.c */

/*
 * Creates the missing devices, forwards the published ports and serves DNS. Takes ownership of the
 * DNS sockets. If they are -1, it opens its own when needed.
 */
void sandbox_connect(struct net_sandbox *sandbox, struct container *c, int udp, int tcp,
		     engine_done done, void *arg);
/* Queues the creation of an endpoint's devices again, after another program has deleted them. */
void ep_recreate(struct net_ep *ep);
/*
 * Returns the binding of an endpoint on the gateway bridge. It is empty for other endpoints, and if
 * the container may change its MAC address. `c` is NULL to remove the binding.
 */
struct net_binding ep_binding(const struct net_ep *ep, const struct container *c);

/* network_release.c */

/* Stops forwarding the published ports, which stay reserved. */
void sandbox_unpublish(struct net_sandbox *sandbox, engine_done done, void *arg);
/* Removes and frees the endpoints that sandbox_settle() returned. `gone` must not be empty. */
void sandbox_remove(struct net_sandbox *sandbox, const struct net_eps *gone, engine_done done,
		    void *arg);

/* Removes the devices of an exited container in the background, and then frees the sandbox. */
void sandbox_abandon(struct net_sandbox *sandbox);
