/*
 * The Prometheus endpoint at --metrics-addr.
 *
 * It is a server of its own, without authentication, and has only GET /metrics.
 */
#pragma once

#include "api/cluster/swarm.h"
#include "base/histogram.h"

struct api_metrics;

struct api_metrics_config {
	struct api_router *router; /* whose requests are measured */
	struct engine *engine;
	struct api_swarm *swarm;
	struct api_audit *audit;
	const struct histogram *iterations; /* of the event loop */
	/* Fills in the validity of this node's certificates, if it has any. */
	void (*certificates)(void *arg, struct usage_host *ret);
	void *arg;
};

/* Creates the endpoint without a listener. Call api_metrics_start() before the event loop runs. */
int api_metrics_new(uv_loop_t *loop, struct api_metrics **ret, struct err *e);
/* Returns the server, to which the caller adds a listener. */
struct http_server *api_metrics_server(const struct api_metrics *m);
void api_metrics_start(struct api_metrics *m, const struct api_metrics_config *config);
/* Tells `m`, which may be NULL, that the manager has started or is stopping (`manager` is NULL). */
void api_metrics_manager(struct api_metrics *m, struct manager *manager);
/* Cuts off all scrapes and frees `m`, which may be NULL. Call it before the swarm closes. */
void api_metrics_close(struct api_metrics *m);
