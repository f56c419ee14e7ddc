/*
 * The catalogue of Shoal's own labels, in the order of the reference page.
 */
#include "model/value/labels.h"

#include <stddef.h>

#define SERVICE LABEL_SCOPE_SERVICE
#define CONTAINER LABEL_SCOPE_CONTAINER

const struct label_info label_catalogue[] = {
	{"shoal.autoscale.max", SERVICE, "Integer, at least 1", NULL,
	 "Enables autoscaling of a replicated service and sets its maximum number of replicas. "
	 "Requires a CPU, memory or metric target; with several, the one that needs the most "
	 "replicas decides."},
	{"shoal.autoscale.min", SERVICE, "Integer, at least 1", "`1`",
	 "Minimum number of replicas."},
	{"shoal.autoscale.cpu", SERVICE, "Percentage, such as `70`", NULL,
	 "Target CPU usage per task, where 100 is one CPU."},
	{"shoal.autoscale.memory", SERVICE, "Size, such as `256m`", NULL,
	 "Target memory usage per task, as `shoal stats` shows it."},
	{"shoal.autoscale.metric", SERVICE, "`NAME` or `NAME{label=\"value\",...}`", NULL,
	 "Prometheus metric to scale by, which each task serves over HTTP. For a counter, its rate "
	 "per second is used. Requires the target and port labels."},
	{"shoal.autoscale.metric.target", SERVICE, "Number above 0, up to three decimals", NULL,
	 "Target value of the metric per task."},
	{"shoal.autoscale.metric.port", SERVICE, "Port", NULL,
	 "Port on which each task serves the metric."},
	{"shoal.autoscale.metric.path", SERVICE, "URL path", "`/metrics`",
	 "Path at which each task serves the metric."},
	{"shoal.autoscale.window", SERVICE, "Duration, up to `1h`", "`5m`",
	 "How long fewer replicas must have been enough before the service is scaled down."},
	{"shoal.autoscale.up-window", SERVICE, "Duration, up to `1h`", "`0s`",
	 "How long more replicas must have been needed before the service is scaled up."},
	{"shoal.autoscale.tolerance", SERVICE, "Integer, 0 to 100", "`10`",
	 "Deviation from the target, in percent, within which the service is not scaled."},

	{"shoal.balance", SERVICE, "`round-robin`, `source`, `least-used`", "`round-robin`",
	 "Load-balancing method. `source` sends each client address to the same task; `least-used` "
	 "prefers tasks with fewer open connections."},
	{"shoal.balance.local", SERVICE, "`true`, `false`", "`false`",
	 "A node that runs tasks of the service sends connections only to those tasks."},
	{"shoal.balance.weight", SERVICE, "Name of a node label", NULL,
	 "Weights each task by the value of this label on its node, from 1 to 100. Tasks on nodes "
	 "without the label have weight 1."},
	{"shoal.balance.drain", SERVICE, "Duration, up to `1h`", "`200ms`",
	 "How long a task keeps running between its removal from the load balancers and its stop "
	 "signal. It is never less than the default."},

	{"shoal.cron", SERVICE,
	 "Five cron fields, or `@hourly`, `@daily`, `@weekly`, `@monthly`, `@yearly`", NULL,
	 "Runs a replicated or global job on this schedule."},
	{"shoal.cron.timezone", SERVICE, "IANA time zone", "`UTC`",
	 "Time zone of the schedule. Every manager needs the tzdata package."},
	{"shoal.cron.overlap", SERVICE, "`forbid`, `allow`, `replace`", "`forbid`",
	 "What happens if the previous run has not completed: skip the new run, run both, or stop "
	 "the previous run first."},
	{"shoal.cron.missed", SERVICE, "`skip`, `run-once`, `run-once=DURATION`", "`skip`",
	 "What happens to runs that were due while the swarm had no leader. With a duration, runs "
	 "that were due longer ago are skipped."},
	{"shoal.cron.history", SERVICE, "Integer, up to 1000", "The swarm's task history limit",
	 "Number of earlier runs whose tasks are kept."},

	{"shoal.depends_on", SERVICE, "`SERVICE:CONDITION[:optional],...`", NULL,
	 "Services to wait for before tasks start. The condition is `service_started`, "
	 "`service_healthy` or `service_completed_successfully`. An optional dependency applies "
	 "only while that service exists. `shoal stack deploy` sets the label from `depends_on`."},

	{"shoal.placement.sticky", SERVICE, "`true`, `prefer`, `false`", "`false`",
	 "Keeps each slot of a replicated service on the node that has its local volumes. If that "
	 "node is unavailable, the task waits (`true`) or starts on another node (`prefer`)."},
	{"shoal.placement.sticky.reset", SERVICE, "Any text", NULL,
	 "A value that the service has never had releases every sticky slot that has no task on a "
	 "usable node."},

	{"shoal.publish.client", SERVICE, "`keep`, `translate`", "`keep`",
	 "Whether tasks behind the routing mesh see the client's address (`keep`) or that of the "
	 "node which the client connected to (`translate`)."},
	{"shoal.publish.on", SERVICE, "Up to 32 addresses or subnets, comma-separated",
	 "All addresses", "Restricts the routing mesh's ports to the node addresses in this list."},

	{"shoal.rebalance", SERVICE, "`auto`, `off`", "`off`",
	 "Rebalances a replicated service whenever a node joins, returns or becomes active again."},
	{"shoal.update.deadline", SERVICE, "Duration; `0` for no limit", "No limit",
	 "Time within which a new task must be running during an update, after which it counts as "
	 "failed. `shoal service create` and `shoal service update` set it to `5m` if it is "
	 "missing."},

	{"shoal.devices", CONTAINER, "`HOST[:CONTAINER][:rwm],...`", NULL,
	 "Host devices for a service's tasks. Tasks run only on nodes that allow the devices with "
	 "`shoald --allow-task-device`."},
	{"shoal.privileged", CONTAINER, "`true`, `false`", "`false`",
	 "Runs a service's tasks privileged, and only on nodes with `shoald "
	 "--allow-privileged-tasks`."},
	{"shoal.image-sharing", CONTAINER, "`on`, `off`", "`on`",
	 "Whether nodes may download a service's image from each other instead of the registry."},
	{"shoal.publish.proxy", CONTAINER,
	 "`true`, `false`, or up to 64 target ports, comma-separated", "`false`",
	 "Sends a PROXY protocol version 2 header at the start of each TCP connection to a "
	 "published port. Standalone containers accept this label too."},

	{"shoal.key-period", LABEL_SCOPE_NETWORK, "Duration, at least `3s`", "`12h`",
	 "Key rotation interval of an encrypted overlay network. The shortest interval of all such "
	 "networks applies to the whole swarm."},

	{"shoal.rotate", LABEL_SCOPE_SECRET, "`true`, `false`", "`false`",
	 "Allows the content to change. An update with new content creates a successor under the "
	 "same name, and services get it when they are next deployed."},

	{"shoal.ssh", LABEL_SCOPE_NODE, "`[USER@]HOST[:PORT]`", "The node's address",
	 "SSH destination at which `shoal node upgrade` reaches the node. `shoal node add` sets "
	 "it."},
	{"shoal.tunnel.sources", LABEL_SCOPE_NODE,
	 "Up to 16 addresses or subnets, separated by commas", NULL,
	 "Further addresses from which the other nodes accept this node's overlay traffic, for "
	 "routers that translate its source address."},
	{NULL, SERVICE, NULL, NULL, NULL},
};
