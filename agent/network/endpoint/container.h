/*
 * The network side of a container's life cycle.
 *
 * agent/container calls these functions, through agent/network/network.h, to validate a container's
 * network settings, connect it, and release its resources. Every `done` callback runs later on the
 * event loop.
 */
#pragma once

#include "agent/engine/engine.h"

/*
 * Validates a new container's network settings. Resolves its network mode and c->networks to
 * network IDs, and adds a task's `endpoints` with their addresses and aliases. Networks that do not
 * exist yet are resolved when the container starts.
 */
int network_container_check(struct engine *engine, struct container *c,
			    const struct engine_endpoint *endpoints, size_t n, struct err *err);

/*
 * Prepares a start: reserves addresses and ports, and writes c->hosts_path, c->resolv_path and
 * c->hostname_path for the shim to mount.
 */
void network_container_prepare(struct engine *engine, struct container *c, engine_done done,
			       void *arg);
/* Suppresses the connect and disconnect events of a prepared container. */
void network_container_silence(struct engine *engine, const struct container *c);

/* Adds a warning to `ret` for each network setting that will not work as requested. */
void network_container_warn(struct engine *engine, const struct container *c, struct strs *ret);
/* Whether the running container has a network through which its published ports are reachable. */
bool network_container_publishes(struct engine *engine, const struct container *c);
/* Whether the shim must open DNS sockets. False for host, none and the default bridge. */
bool network_container_has_dns(struct engine *engine, const struct container *c);

/*
 * Creates the devices of a prepared container's bridge endpoints while its init is being set up.
 * This is optional and reports no failure: network_container_connect() creates what is missing.
 * Until `done`, the caller must keep `netns_fd` open, and neither connect nor release the
 * container.
 */
void network_container_connect_early(struct engine *engine, struct container *c, int netns_fd,
				     engine_done done, void *arg);
/*
 * Creates the endpoints in the container's network namespace, starts serving its DNS, and records
 * its addresses in c->networks. Takes ownership of the descriptors; the DNS ones may be -1. After a
 * daemon restart, this adopts the endpoints that already exist.
 */
void network_container_connect(struct engine *engine, struct container *c, int netns_fd,
			       int dns_udp_fd, int dns_tcp_fd, engine_done done, void *arg);

/*
 * These add a network to c->networks or remove one, and change nothing else. `ref` is the user's
 * name or ID for it. Removal returns -ENOENT for an unknown network, and -EPERM if the container is
 * not connected to it. If the container is not running, adding replaces its settings for a network
 * that it already has. After a failure the caller must restore c->networks.
 */
int network_container_add(struct engine *engine, struct container *c, const char *ref,
			  const struct endpoint_settings *requested, struct err *err);
int network_container_drop(struct engine *engine, struct container *c, const char *ref,
			   struct err *err);
/* Applies a new c->policy in the background, if the container is connected. */
void network_container_policy_changed(struct engine *engine, const struct container *c);
/* Likewise for c->link_local_closed. */
void network_container_link_local_changed(struct engine *engine, const struct container *c);
/* Reconciles a running container's endpoints, routes, ports and names with c->networks. */
void network_container_follow(struct engine *engine, struct container *c, engine_done done,
			      void *arg);

/* Returns the ID in the network mode "container:ID", or NULL for any other mode. */
const char *network_container_owner(const struct container *c);
/* Resolves that mode at a start, in case it names a container that did not exist at the creation.
 */
int network_container_join(struct engine *engine, struct container *c, struct err *err);
/* Returns a new descriptor of a running container's network namespace, or -errno. */
int network_container_namespace(struct engine *engine, const struct container *c, struct err *err);
/* Appends the names of the containers that `c` links to in the network "bridge". */
void network_links_names(struct engine *engine, const struct container *c, struct strs *ret);
/* These implement engine_container_links() and engine_container_link_names(). */
void network_links_show(struct engine *engine, const struct container *c, struct strs *ret);
void network_links_incoming(struct engine *engine, const struct container *c, struct strs *ret);
/* Appends the environment variables for those links, without overriding any in `env`. */
void network_links_env(struct engine *engine, const struct container *c, struct strs *env);
/*
 * Copies the links of `c`, except `alias`, into the empty `ret`. Returns -ENOENT if it has none by
 * that alias.
 */
int network_links_without(const struct container *c, const char *alias, struct strs *ret,
			  struct err *err);
/* Marks the alias for removal from the hosts file by the next network_container_follow(). */
void network_link_removed(struct engine *engine, const struct container *c, const char *alias);

/*
 * Stops forwarding the ports of a container that has exited, and frees them on the host. Its
 * endpoints must not change meanwhile. A failure is logged and repaired, so the status is 0.
 */
void network_container_free_ports(struct engine *engine, const struct container *c,
				  engine_done done, void *arg);
/* Releases the endpoints, addresses and DNS of a container that exited or failed to start. */
void network_container_release(struct engine *engine, struct container *c, engine_done done,
			       void *arg);

/* Like network_container_release(), for a container found not to be running. Does not wait. */
void network_container_idle(struct engine *engine, struct container *c);
/* Removes the DNS names of a container that has exited, but keeps its endpoints for now. */
void network_container_withdraw_names(struct engine *engine, const struct container *c);
/* Updates the DNS names and registrations of a renamed container. */
void network_container_renamed(struct engine *engine, struct container *c);
