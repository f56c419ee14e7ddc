/*
 * Internals shared by the files of the metrics endpoint.
 */
#pragma once

#include "agent/engine/engine_usage.h"
#include "api/metrics/exposition.h"
#include "api/metrics/metrics.h"

struct api_metrics {
	struct api_metrics_config config;
	struct http_server *server;
	struct scrape_request *scrapes; /* those that wait for the engine */
	int64_t started_ns;
	struct route_counters *routes;
	struct manager *manager; /* NULL unless this node runs one */
	struct store_watch watch;
	struct service_failures *failures;
	struct histogram scheduling_delays; /* from a task's creation until it runs */
};

/* ---- requests.c: API requests by route ---- */

void request_metrics_start(struct api_metrics *m);
void request_metrics_write(const struct api_metrics *m, struct buf *out);
void request_metrics_stop(struct api_metrics *m);

/* ---- daemon.c: the process, the engine, the host and Raft ---- */

void daemon_metrics_write(const struct api_metrics *m, const struct host_use *host,
			  struct buf *out);

/* ---- containers.c ---- */

/* Initialises a table with a row for each container, and one with a row for each interface. */
void container_metrics_collect(struct engine *engine, const struct engine_usage *usage,
			       struct metric_table *ret, struct metric_table *ret_interfaces);

/* ---- proxy.c ---- */

/* Writes the proxy's own metrics, and initialises a table with a row for each route. */
void proxy_metrics_collect(struct engine *engine, struct buf *out, struct metric_table *ret);

/* ---- slots.c ---- */

/* Initialises a table with a row for each slot that has a backup, a standby or an operation. */
void slot_metrics_collect(const struct api_metrics *m, struct metric_table *ret);
void repository_metrics_write(const struct api_metrics *m, struct buf *out);

/* ---- task_events.c: counted while this manager leads ---- */

uint64_t service_failures(const struct api_metrics *m, const char *service);

/* ---- swarm.c: the swarm's objects, from a snapshot of the store ---- */

struct swarm_metrics;

/* Returns NULL if this node has no manager whose store is readable. */
struct swarm_metrics *swarm_metrics_new(const struct api_metrics *m);
/* Does a limited amount of work or writing. Returns true once everything is written. */
bool swarm_metrics_write(struct swarm_metrics *s, struct buf *out, size_t enough);
/* Returns the services and nodes beyond LIMIT_METRICS_OBJECTS. These two accept NULL. */
size_t swarm_metrics_omitted(const struct swarm_metrics *s);
void swarm_metrics_free(struct swarm_metrics *s);

/* Returns NULL if this node exports no problems. */
struct problem_metrics *problem_metrics_new(const struct api_metrics *m);
/* Does a bounded amount of work. Returns true once the series are written. */
bool problem_metrics_write(struct problem_metrics *p, struct buf *out);
void problem_metrics_free(struct problem_metrics *p);
