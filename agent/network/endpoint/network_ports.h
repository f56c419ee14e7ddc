/*
 * The published ports of containers.
 *
 * These functions parse, reserve and report host ports. Each port is reserved with a bound socket,
 * or with a claim if descriptors are scarce. network_connect.c sets up the forwarding through
 * net/bridge/publish.h.
 */
#pragma once

#include "agent/network/state/state.h"

/* Parses "80/tcp" or "80" into ret->to_port and ret->protocol. */
int ports_key_read(const char *key, struct net_port *ret, struct err *e);
/* Validates the requested ports as far as possible before a start. Returns 0 or -EINVAL. */
int network_ports_check(const struct container *c, struct err *e);
/*
 * Reserves the container's ports, reusing those in c->ports if it has any. Returns -EADDRINUSE if
 * one is taken.
 */
int sandbox_ports_hold(struct net_sandbox *sandbox, const struct container *c, struct err *e);
/*
 * Opens the IPv6 relays that the reserved ports lack, as far as possible. sandbox_ports_hold() does
 * this too. Call it again when the ports lead to another endpoint.
 */
void sandbox_ports_relay(struct net_sandbox *sandbox);
/* Moves the implicit relays between "::" and ::1 after a change of the container's policy. */
void sandbox_ports_refilter(struct net_sandbox *sandbox);
/*
 * Reports a failure of sandbox_reserve() like network_reply(). If a port was in use, adds who holds
 * it to the message.
 */
void network_ports_refuse(struct networks *nets, const char *container, engine_done done, void *arg,
			  const struct err *e);
/* Releases the ports. Their forwarding rules must already be gone. */
void sandbox_ports_drop(struct net_sandbox *sandbox);
/* Releases one port that was taken out of its sandbox, on the same condition. */
void published_port_release(struct net_sandbox *sandbox, struct net_published *p);
/* Records the ports in c->ports, or clears that if `sandbox` is NULL. */
void sandbox_ports_show(const struct net_sandbox *sandbox, struct container *c);

struct net_ports {
	struct net_port *v;
	size_t n;
};
/* Returns the endpoint that published ports are forwarded to, or NULL. */
const struct net_ep *sandbox_ports_endpoint(const struct net_sandbox *sandbox);
/*
 * Appends the ports that the kernel forwards, with the container's address filled in. With
 * `relayed`, includes those that the daemon relays from IPv6 to IPv4.
 */
void sandbox_ports_list(const struct net_sandbox *sandbox, bool relayed, struct net_ports *ret);
/* Appends only the `attached` entries that these endpoints of the sandbox need. */
void sandbox_ports_attached(const struct net_sandbox *sandbox, struct net_ep *const *eps, size_t n,
			    struct net_ports *ret);
/* Appends warnings about ports that the networks of a validated container cannot publish. */
void network_ports_warn(struct engine *engine, const struct container *c, struct strs *ret);
