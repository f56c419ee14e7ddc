/*
 * The HTTP proxy's paths (net/balance/path.h), as they follow from the routing mesh's table.
 *
 * A task has one path for each route of its service, and every node indexes them by their address.
 * If two have the same one, no proxy lists either of them and their node closes the path, so
 * neither gets the other's requests.
 */
#pragma once

#include "agent/network/state/state.h"
#include "base/limits/swarm/routes.h"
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

struct route_probe {
	char route[LIMIT_ROUTE_NAME + 1];
	enum path_fault fault;      /* why the task has no path for it */
	struct net_path_probe path; /* its port is 0 if that is unknown */
};

struct route_probes {
	struct route_probe v[LIMIT_SERVICE_ROUTES];
	size_t n;
};

/* Prepares a probe of each of the container's paths. */
void route_probes_init(const struct net_sandbox *sandbox, const struct container *c,
		       struct route_probes *ret);
/* Runs the probes that have a path. It blocks, like net_path_probe(). */
int route_probes_run(struct route_probes *probes, int host_netns_fd, int netns_fd, struct err *e);
/* Returns the probe whose obstacle is the most certain, or any. Without a route, it is all zero. */
const struct route_probe *route_probes_worst(const struct route_probes *probes);

/* Call after the mesh's table is freed. */
void proxy_paths_free(struct networks *nets);

/* proxy_watch.c */

/* Notes that the service's backends have changed. */
void proxy_watch_touch(struct networks *nets, const char *service);
/* Reports the noted services to the proxy. Call when the kernel has `version` of the mesh. */
void proxy_watch_flush(struct networks *nets, uint64_t version);
/* Returns the highest version of the mesh's table, up to `version`, that the proxy has applied. */
uint64_t proxy_watch_version(const struct networks *nets, uint64_t version);
