/*
 * Counting each route's requests.
 *
 * HAProxy counts by backend, and from zero in each process. The daemon samples those counters and
 * adds their increase to the route that has the backend. Section 9.1 of HAProxy's management guide
 * fixes the numbers of the CSV columns.
 */
#include <string.h>

#include "agent/proxy/proxy_impl.h"
#include "base/clock.h"

enum stat_column {
	STAT_NAME,
	STAT_KIND,
	STAT_CONNECTIONS = 4,
	STAT_RESPONSES = 39,
	STAT_RESPONSE_MS = 60,
	STAT_COLUMNS
};

static void backend_sample(struct served_route *r, struct route_usage *last, char **cells)
{
	for (int i = 0; i < RESPONSE_CLASSES; i++) {
		uint64_t count = strtoull(cells[STAT_RESPONSES + i], NULL, 10);
		uint64_t added = count - MIN_OF(count, last->responses[i]);

		last->responses[i] = count;
		if (!r || !added)
			continue;
		r->usage.responses[i] += added;
		r->usage.latency_ms = strtoull(cells[STAT_RESPONSE_MS], NULL, 10);
		r->requests += added;
		r->errors += i == RESPONSES_5XX ? added : 0;
	}
}

void proxy_on_sample(struct proxy *p, char *reply)
{
	size_t row = 0;

	if (!reply) /* it may be stopping on somebody else's signal */
		p->reload_due = true;
	p->sampled_ms = clock_mono_ms();
	p->usage.connections = 0;
	while (reply) {
		char *line = strsep(&reply, "\n"), *cells[STAT_COLUMNS];

		for (int i = 0; i < STAT_COLUMNS; i++)
			cells[i] = strsep(&line, ",");
		if (!line)
			continue;
		if (strcmp(cells[STAT_KIND], "FRONTEND") == 0)
			p->usage.connections += strtoull(cells[STAT_CONNECTIONS], NULL, 10);
		if (strcmp(cells[STAT_KIND], "BACKEND") != 0)
			continue;
		if (row == p->backends.n)
			*LIST_ADD(&p->backends) = (struct route_usage){0};
		backend_sample(proxy_backend_route(p, cells[STAT_NAME]), &p->backends.v[row++],
			       cells);
	}
}

struct proxy_traffic *engine_proxy_traffic(struct engine *engine)
{
	struct proxy *p = engine->proxy;

	if (!p || !p->current)
		return NULL;
	if (p->sampled_ms <= p->reported_ms) /* the previous rates are still the latest */
		return &p->traffic;
	table_done(&proxy_traffic_table, &p->traffic);
	p->traffic = (struct proxy_traffic){.period_ms = p->sampled_ms - p->reported_ms};
	p->reported_ms = p->sampled_ms;
	for (struct served_route *r = p->routes; r; r = r->hh.next) {
		if (r->requests)
			*LIST_ADD(&p->traffic.routes) =
				(struct route_sample){.service = xstrdup(r->id),
						      .requests = r->requests,
						      .errors = r->errors,
						      .latency_ms = r->usage.latency_ms};
		r->requests = r->errors = 0;
	}
	return &p->traffic;
}

bool engine_proxy_usage(struct engine *engine, struct proxy_usage *ret)
{
	const struct proxy *p = engine->proxy;

	if (!p)
		return false;
	*ret = p->usage;
	ret->up = proxy_is_up(p);
	for (const struct haproxy *h = p->processes; h; h = h->next)
		ret->old_processes += h->retired;
	for (const struct served_route *r = p->routes; r; r = r->hh.next)
		*LIST_ADD(&ret->routes) = &r->usage;
	return true;
}
