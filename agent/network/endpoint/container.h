/*
 * The functions that agent/container calls.
 */
#pragma once

#include "agent/engine/engine.h"

/*
 * When a container is made: turns its network mode and the networks that the user named in
 * c->networks into ids, static addresses and aliases; and for a task, its endpoints. Networks that
 * do not exist yet get their ids at the start.
 */
int network_container_check(struct engine *e, struct container *c,
			    const struct engine_endpoint *endpoints, size_t n, struct err *err);

/* After that: warns of ports that its networks cannot publish. */
void network_ports_warn(struct engine *e, const struct container *c, struct strs *ret);

/*
 * Before a start: reserves addresses, and writes c->hosts_path, c->resolv_path and
 * c->hostname_path, so that the shim can mount these files. What blocks runs on the pool; `done`
 * comes from the loop.
 */
void network_container_prepare(struct engine *e, struct container *c, engine_done done, void *arg);

/* Whether the shim has to make DNS sockets for it. Not with host, none and the default bridge. */
bool network_container_has_dns(struct engine *e, const struct container *c);

/*
 * The shim has made the network namespace: makes the endpoints in it and serves its DNS. From now
 * on the networks own the descriptors (those for DNS may be -1). Also called after a restart of the
 * daemon, when it finds what exists already. Fills c->networks with addresses as inspect shows
 * them.
 */
void network_container_connect(struct engine *e, struct container *c, int netns_fd, int dns_udp_fd,
			       int dns_tcp_fd, engine_done done, void *arg);

/*
 * Adds a network to c->networks, or removes one; nothing else changes. `ref` is as the user named
 * it. Removing is -ENOENT for a network that is not known, and -EPERM if it is not connected.
 */
int network_container_add(struct engine *e, struct container *c, const char *ref,
			  const struct endpoint_settings *asked, struct err *err);
int network_container_drop(struct engine *e, struct container *c, const char *ref, struct err *err);
/* c->networks of a running container has changed: endpoints, routes, ports and names follow. */
void network_container_follow(struct engine *e, struct container *c, engine_done done, void *arg);

/* The id of the container whose network it shares (the mode "container:ID"), or NULL. */
const char *network_container_owner(const struct container *c);
/* A new descriptor of a running container's namespace, or -errno. */
int network_container_namespace(struct engine *e, const struct container *c, struct err *err);
/* Adds the names of the containers that it has links to in the network "bridge". */
void network_links_names(const struct container *c, struct strs *ret);
/* Adds the variables that tell of these, unless `env` has them. */
void network_links_env(struct engine *e, const struct container *c, struct strs *env);
/* Fills the empty `ret` with its links but for the one with this alias. -ENOENT: it has none such.
 */
int network_links_without(const struct container *c, const char *alias, struct strs *ret,
			  struct err *err);
/* The next network_container_follow() takes that alias out of its hosts file. */
void network_link_removed(struct engine *e, const struct container *c, const char *alias);

/* The container has ended or could not be started: gives back endpoints, addresses and DNS. */
void network_container_release(struct engine *e, struct container *c, engine_done done, void *arg);

/* The container does not run, whatever was stored of its addresses and ports. */
void network_container_idle(struct engine *e, struct container *c);
/* The container was renamed: the names that lead to it follow. */
void network_container_renamed(struct engine *e, struct container *c);
