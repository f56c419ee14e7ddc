/*
 * The HTTP proxy's paths (net/balance/path.h), as they follow from the routing mesh's table.
 *
 * Every node indexes all routed tasks by their path address. If two tasks have the same one, no
 * proxy lists either of them and their node closes the path, so neither gets the other's requests.
 */
#pragma once

#include "agent/network/state/state.h"
#include "model/wire/usage.h"
#include "net/balance/path.h"
#include "net/path_probe.h"

/* proxy_paths.c */

/* Reports that an entry of the mesh's table was added or is being removed. */
void proxy_paths_entry(struct networks *nets, const struct session_peer *p, bool added);
/*
 * Reports whether the kernel routes path addresses into the mesh. Until it does, the proxy has no
 * backends, because its connections would take the host's default route.
 */
void proxy_paths_routed(struct networks *nets, bool routed);
/* Reports that the container of a local task has changed. */
void proxy_paths_touch(struct networks *nets, const struct session_peer *task);
/* Lists the local paths that have changed, or all. `address` is mesh_task_address(). */
void proxy_paths_take(struct networks *nets, bool whole,
		      bool (*address)(struct networks *nets, const char *task, uint8_t family,
				      struct net_ip *ret),
		      struct net_paths *ret);
/* Finds the container's only exposed TCP port, which is a route's default. */
enum path_fault proxy_exposed_port(const struct container *c, uint16_t *ret);
/* Finds the port of a routed local task, or returns why it has no path. */
enum path_fault proxy_path_port(const struct networks *nets, const struct session_peer *task,
				const struct container *c, uint16_t *ret);
/*
 * Prepares a probe of the container's path, or returns why it has none. The probe's port is 0 if
 * the task is not routed, or its port is unknown.
 */
enum path_fault proxy_path_probe_init(const struct net_sandbox *sandbox, const struct container *c,
				      struct net_path_probe *ret);
/* Call after the mesh's table is freed. */
void proxy_paths_free(struct networks *nets);

/* proxy_watch.c */

/* Notes that the service's backends have changed. */
void proxy_watch_touch(struct networks *nets, const char *service);
/* Reports the noted services to the proxy. Call when the kernel has `version` of the mesh. */
void proxy_watch_flush(struct networks *nets, uint64_t version);
/* Returns the highest version of the mesh's table, up to `version`, that the proxy has applied. */
uint64_t proxy_watch_version(const struct networks *nets, uint64_t version);
