/*
 * Published ports of containers.
 */
#pragma once

#include "agent/network/state/state.h"

/* Reads "80/tcp" or "80" into to_port and protocol. */
int ports_key_read(const char *key, struct net_port *ret, struct err *e);
/*
 * Judges the ports that were asked for, as far as that is possible before a start. -EINVAL,
 * -ENOSYS.
 */
int network_ports_check(const struct container *c, struct err *e);
/*
 * Reserves the ports. If it runs already or has run (c->ports), they are the same as before.
 * -EADDRINUSE.
 */
int sandbox_ports_hold(struct net_sandbox *sandbox, const struct container *c, struct err *e);
/* As network_reply() after sandbox_reserve() has failed. Of a port in use it says who has it. */
void network_ports_refuse(struct networks *nets, const char *container, engine_done done, void *arg,
			  const struct err *e);
/* Gives the ports back. No rule leads to them any more. */
void sandbox_ports_drop(struct net_sandbox *sandbox);
/* Writes them into c->ports, or (NULL) that there are none. */
void sandbox_ports_show(const struct net_sandbox *sandbox, struct container *c);
/*
 * A copy for the pool, with the container's address filled in; free it. `ret_device` gets the
 * device by which the container is reached, NET_IFNAME_MAX bytes. NULL: there are none.
 */
struct net_port *sandbox_ports_copy(const struct net_sandbox *sandbox, size_t *ret_n,
				    char *ret_device);
/* With those that are relayed, which lead to an address of the other family. */
struct net_port *sandbox_ports_all(const struct net_sandbox *sandbox, size_t *ret_n,
				   char *ret_device);
