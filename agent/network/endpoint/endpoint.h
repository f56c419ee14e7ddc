/*
 * The steps by which a container's endpoints are brought to what c->networks says, for
 * network_follow.c. A container has one such change at a time.
 */
#pragma once

#include "agent/network/state/state.h"

struct net_eps {
	struct net_ep **v;
	size_t n;
};

/* network_check.c */

/*
 * Networks that did not exist when the container was made get their ids now. -ENOENT: one still
 * does not exist.
 */
int network_container_find(struct networks *nets, struct container *c, struct err *e);

/* network_sandbox.c */

/* Gives back names, addresses and row. Its devices are gone or were never made. */
void ep_release(struct net_ep *ep);
/* Frees memory alone: rows and devices stay. */
void sandbox_free(struct net_sandbox *sandbox);
/* Reserves the endpoints and addresses that the container lacks: all of them, or none. */
int sandbox_reserve(struct networks *nets, const struct container *c, struct net_sandbox **ret,
		    struct err *e);
bool container_needs_gateway(const struct networks *nets, const struct container *c);
/* Writes into the container's settings what it has, or (NULL) that it has nothing any more. */
void sandbox_show(const struct net_sandbox *sandbox, struct container *c);
void sandbox_names_add(struct net_sandbox *sandbox, const struct container *c);
void sandbox_names_remove(struct net_sandbox *sandbox);

/* The endpoint that is to have the default route. */
struct net_ep *sandbox_gateway_next(const struct net_sandbox *sandbox, const struct container *c);
/* The endpoint with the default route of a family: that one, unless only another has the family. */
struct net_ep *sandbox_way_out(const struct net_sandbox *sandbox, int at);
/* Where its default route of a family would lead; family 0: nowhere. */
struct net_ip ep_router(const struct net_ep *ep, int at);
/* Moves the default route in memory, and the endpoints that are not wanted any more to `gone`. */
void sandbox_settle(struct net_sandbox *sandbox, const struct container *c, struct net_eps *gone);

/* network_container.c. `done` never comes from within the call. */
/* sandbox_reserve(), after whatever it has to wait for. */
void sandbox_prepare(struct networks *nets, struct container *c, engine_done done, void *arg);
/*
 * Makes the endpoints that are not made, leads ports to them and serves DNS. Takes the sockets;
 * without them (-1) it opens its own when it needs some.
 */
void sandbox_connect(struct net_sandbox *sandbox, struct container *c, int udp, int tcp,
		     engine_done done, void *arg);
/* Ends the forwarding of its ports as it is now. They stay reserved. */
void sandbox_unpublish(struct net_sandbox *sandbox, engine_done done, void *arg);
/* Removes and frees endpoints that sandbox_settle() gave, at least one. */
void sandbox_remove(struct net_sandbox *sandbox, const struct net_eps *gone, engine_done done,
		    void *arg);

/* network_container.c: removes the devices of a container that has ended. Nobody waits for it. */
void sandbox_abandon(struct net_sandbox *sandbox);
