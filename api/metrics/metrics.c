/*
 * The metrics server, and the life of one scrape. See metrics.h.
 *
 * A scrape first reads the containers' usage on the thread pool. Its response is then rendered as
 * the client reads it, so a slow scraper holds the numbers, but never the whole text.
 */
#include <string.h>
#include <utlist.h>

#include "api/metrics/metrics_impl.h"
#include "base/clock.h"
#include "base/limits/daemon.h"
#include "base/limits/monitoring.h"
#include "base/mem.h"

#define METRICS_TYPE "text/plain; version=0.0.4; charset=utf-8"
#define METRICS_PIECE (64u << 10)

struct scrape_request {
	struct api_metrics *metrics;
	struct http_req *http;
	struct usage_job *job;
	struct scrape_request *prev, *next;
};

struct scrape_response {
	struct buf daemon; /* the metrics whose number does not depend on objects */
	struct metric_table containers, interfaces, routes, slots;
	struct swarm_metrics *swarm;
	struct problem_metrics *problems;
	size_t omitted;
	bool ended;
};

static void metrics_refuse(struct http_req *req, int status, const char *text)
{
	struct buf body = BUF_INIT(LIMIT_HTTP_PIECE);

	(void)buf_addf(&body, "%s\n", text);
	http_reply(req, status, "text/plain; charset=utf-8", &body);
}

static int response_pull(void *data, struct buf *out)
{
	struct scrape_response *r = data;

	if (r->ended)
		return 0;
	(void)buf_add(out, r->daemon.p, r->daemon.len);
	buf_done(&r->daemon);
	r->ended = metric_table_write(&r->containers, out, METRICS_PIECE) &&
		   metric_table_write(&r->interfaces, out, METRICS_PIECE) &&
		   metric_table_write(&r->routes, out, METRICS_PIECE) &&
		   metric_table_write(&r->slots, out, METRICS_PIECE) &&
		   (!r->swarm || swarm_metrics_write(r->swarm, out, METRICS_PIECE)) &&
		   (!r->problems || problem_metrics_write(r->problems, out));
	if (r->ended)
		metric_gauge(out, "shoal_metrics_omitted_objects",
			     "Containers, services and nodes that this scrape omits because there "
			     "are too many.",
			     (double)(r->omitted + swarm_metrics_omitted(r->swarm)));
	return buf_status(out) < 0 ? -EMSGSIZE : 1;
}

static void response_free(void *data)
{
	struct scrape_response *r = data;

	buf_done(&r->daemon);
	metric_table_done(&r->containers);
	metric_table_done(&r->interfaces);
	metric_table_done(&r->routes);
	metric_table_done(&r->slots);
	swarm_metrics_free(r->swarm);
	problem_metrics_free(r->problems);
	free(r);
}

/* Frees the scrape, and returns its request for the response. */
static struct http_req *scrape_request_end(struct scrape_request *s)
{
	struct http_req *req = s->http;

	engine_usage_cancel(s->job);
	DL_DELETE(s->metrics->scrapes, s);
	free(s);
	return req;
}

static void scrape_on_usage(void *arg, const struct engine_usage *usage)
{
	struct scrape_request *s = arg;
	const struct api_metrics *m = s->metrics;
	struct scrape_response *r = xcalloc(1, sizeof *r);

	r->daemon = BUF_INIT(LIMIT_HTTP_ANSWER);
	daemon_metrics_write(m, &usage->host, &r->daemon);
	request_metrics_write(m, &r->daemon);
	container_metrics_collect(m->config.engine, usage, &r->containers, &r->interfaces);
	proxy_metrics_collect(m->config.engine, &r->daemon, &r->routes);
	slot_metrics_collect(m, &r->slots);
	repository_metrics_write(m, &r->daemon);
	r->swarm = swarm_metrics_new(m);
	r->problems = problem_metrics_new(m);
	r->omitted = usage->omitted;
	http_reply_pull(scrape_request_end(s), 200, METRICS_TYPE,
			&(struct http_pull){response_pull, response_free, r});
}

/*
 * A scrape stays until its job has ended, even if its client has disconnected. Otherwise clients
 * could queue any number of jobs.
 */
static void scrape_request_begin(struct api_metrics *m, struct http_req *req)
{
	const struct usage_request request = {.details = true, .max = LIMIT_METRICS_OBJECTS};
	struct scrape_request *s;
	unsigned waiting;

	DL_COUNT(m->scrapes, s, waiting);
	if (waiting == LIMIT_METRICS_READS) {
		metrics_refuse(req, 503, "too many scrapes are in progress; try again later");
		return;
	}
	s = xcalloc(1, sizeof *s);
	s->metrics = m;
	s->http = req;
	s->job = engine_usage_read(m->config.engine, &request, scrape_on_usage, s);
	DL_APPEND(m->scrapes, s);
}

static void metrics_on_request(struct http_req *req, void *data)
{
	struct api_metrics *m = data;

	if (strcmp(http_req_path(req), "/metrics") != 0) {
		metrics_refuse(req, 404, "page not found; the metrics are at /metrics");
	} else if (strcmp(http_req_method(req), "GET") != 0) {
		http_reply_header(req, "Allow", "GET");
		metrics_refuse(req, 405, "method not allowed; use GET");
	} else if (!m->config.engine) {
		metrics_refuse(req, 503, "the daemon is starting or shutting down");
	} else {
		scrape_request_begin(m, req);
	}
}

int api_metrics_new(uv_loop_t *loop, struct api_metrics **ret, struct err *e)
{
	struct api_metrics *m = xcalloc(1, sizeof *m);
	const struct http_server_opts opts = {.request = metrics_on_request,
					      .data = m,
					      .clients_max = LIMIT_METRICS_CLIENTS,
					      .idle_ms = LIMIT_METRICS_IDLE_MS};
	int rc = http_server_new(loop, &opts, &m->server, e);

	if (rc < 0)
		free(m);
	else
		*ret = m;
	return rc;
}

struct http_server *api_metrics_server(const struct api_metrics *m)
{
	return m->server;
}

void api_metrics_start(struct api_metrics *m, const struct api_metrics_config *config)
{
	m->config = *config;
	m->started_ns = clock_wall_ns();
	request_metrics_start(m);
	api_metrics_manager(m, config->swarm->manager(config->swarm->arg));
}

void api_metrics_close(struct api_metrics *m)
{
	struct scrape_request *s, *next;

	if (!m)
		return;
	DL_FOREACH_SAFE (m->scrapes, s, next)
		metrics_refuse(scrape_request_end(s), 503, "the daemon is shutting down");
	api_metrics_manager(m, NULL);
	request_metrics_stop(m);
	m->config.engine = NULL;
	http_server_close(m->server, 0, free, m);
}
