/*
 * The metrics of this node's HTTP proxy and its routes.
 */
#include "agent/engine/engine_proxy.h"
#include "api/metrics/metrics_impl.h"

#define REQUESTS "shoal_proxy_requests_total"

static const struct metric route_metrics[] = {
	{REQUESTS, METRIC_COUNTER, "Completed requests, by status class.", "code=\"1xx\""},
	{REQUESTS, METRIC_COUNTER, NULL, "code=\"2xx\""},
	{REQUESTS, METRIC_COUNTER, NULL, "code=\"3xx\""},
	{REQUESTS, METRIC_COUNTER, NULL, "code=\"4xx\""},
	{REQUESTS, METRIC_COUNTER, NULL, "code=\"5xx\""},
	{REQUESTS, METRIC_COUNTER, NULL, "code=\"other\""},
	[RESPONSE_CLASSES] = {"shoal_proxy_response_seconds", METRIC_GAUGE,
			      "Mean time until a task's response, over about 1,000 requests.",
			      NULL},
};

void proxy_metrics_collect(struct engine *engine, struct buf *out, struct metric_table *ret)
{
	struct proxy_usage u;

	*ret = METRIC_TABLE(route_metrics);
	if (!engine_proxy_usage(engine, &u))
		return;
	metric_gauge(out, "shoal_proxy_up", "1 if HAProxy accepts connections.", u.up);
	metric_counter(out, "shoal_proxy_reloads_total", "Graceful replacements of HAProxy.",
		       (double)u.reloads);
	metric_counter(out, "shoal_proxy_crashes_total", "Crashes and hangs of HAProxy.",
		       (double)u.crashes);
	metric_gauge(out, "shoal_proxy_old_processes",
		     "Replaced processes that still have connections.", (double)u.old_processes);
	metric_gauge(out, "shoal_proxy_connections", "Open connections of clients.",
		     (double)u.connections);
	metric_gauge(out, "shoal_proxy_connections_limit", "Connections beyond which clients wait.",
		     (double)u.connections_max);
	for (size_t i = 0; i < u.routes.n; i++) {
		const struct route_usage *r = u.routes.v[i];
		auto_buf labels = METRIC_LABELS;
		double *values;

		metric_label_add(&labels, "service", r->service);
		if (*r->route)
			metric_label_add(&labels, "route", r->route);
		values = metric_table_add(ret, &labels);
		for (int k = 0; k < RESPONSE_CLASSES; k++)
			values[k] = (double)r->responses[k];
		values[RESPONSE_CLASSES] = (double)r->latency_ms / 1000;
	}
	free(u.routes.v);
}
