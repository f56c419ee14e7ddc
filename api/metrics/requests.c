/*
 * Counts API requests and their latency by route. A path never becomes a label.
 */
#include "api/gate.h"
#include "api/metrics/metrics_impl.h"
#include "base/mem.h"

#define STATUS_CLASSES 5

/* One for each entry of api_all_routes. The list's terminator stands for unknown paths. */
struct route_counters {
	uint64_t responses[STATUS_CLASSES];
	struct histogram latency;
	bool used;
};

static size_t routes_count(void)
{
	size_t n = 0;

	while (api_all_routes[n].method)
		n++;
	return n;
}

static void request_measured(void *arg, const struct api_route_name *route, int status, int64_t ns)
{
	struct api_metrics *m = arg;
	struct route_counters *c =
		&m->routes[route ? (size_t)(route - api_all_routes) : routes_count()];

	c->used = true;
	c->responses[MIN_OF(MAX_OF(status / 100, 1), STATUS_CLASSES) - 1]++;
	histogram_add(&c->latency, ns);
}

void request_metrics_start(struct api_metrics *m)
{
	m->routes = xcalloc(routes_count() + 1, sizeof *m->routes);
	api_router_measure(m->config.router, request_measured, m);
}

void request_metrics_stop(struct api_metrics *m)
{
	if (m->routes)
		api_router_measure(m->config.router, NULL, NULL);
	free(TAKE_PTR(m->routes));
}

static char *route_label(size_t i)
{
	return xasprintf("route=\"%s\"",
			 api_all_routes[i].name ? api_all_routes[i].name : "unknown");
}

void request_metrics_write(const struct api_metrics *m, struct buf *out)
{
	static const struct metric requests = {"shoal_api_requests_total", METRIC_COUNTER,
					       "API requests by route and class of status.", NULL};
	static const struct metric latency = {
		"shoal_api_request_duration_seconds", METRIC_HISTOGRAM,
		"Time from a request's headers until its response starts.", NULL};
	size_t n = routes_count() + 1;

	metric_header_write(out, &requests);
	for (size_t i = 0; i < n; i++) {
		auto_free char *route = m->routes[i].used ? route_label(i) : NULL;

		for (int k = 0; route && k < STATUS_CLASSES; k++) {
			auto_free char *labels = xasprintf("%s,code=\"%dxx\"", route, k + 1);

			if (m->routes[i].responses[k])
				metric_value_write(out, &requests, labels,
						   (double)m->routes[i].responses[k]);
		}
	}
	metric_header_write(out, &latency);
	for (size_t i = 0; i < n; i++) {
		auto_free char *route = m->routes[i].used ? route_label(i) : NULL;

		if (route)
			metric_histogram_write(out, &latency, route, &m->routes[i].latency);
	}
}
