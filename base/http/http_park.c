/*
 * Requests that wait briefly for their response.
 *
 * The library expects a connection without a response to be suspended. Suspending and resuming it
 * costs seven system calls, which is more than the rest of a request. Most responses, such as those
 * to writes in a swarm, follow within milliseconds. Until then the connection is only "parked": it
 * stays active in the library, which asks for its response in every run.
 *
 * While a connection is parked, the library always wants to run again at once, so it no longer
 * tells us whether other connections have work left. The server therefore waits only if every other
 * connection is suspended or between requests. If one stays active for ACTIVE_RUNS runs, the parked
 * connections are suspended after all. So is each of them after PARK_MS.
 */
#include "base/http/http_impl.h"

#include <sys/epoll.h>

#include "base/mem.h"

#define ACTIVE_RUNS 4
#define PARK_MS 25 /* a half-close by the client is noticed only after this time */

void http_conn_park(struct http_conn *c)
{
	struct http_server *s = c->server;
	struct http_req *req = c->req;

	if (!req->park_end_ms)
		req->park_end_ms = s->run_ms + PARK_MS;
	if (s->active_runs >= ACTIVE_RUNS || s->run_ms >= req->park_end_ms) {
		http_conn_suspend(c, EPOLLRDHUP);
		return;
	}
	s->parked++;
	c->parked = true;
}

void http_conn_unpark(struct http_conn *c)
{
	c->server->parked -= c->parked;
	c->parked = false;
}

/* The library would fetch these responses in its next run, but send them only in the one after. */
void http_parked_respond(struct http_server *s)
{
	for (struct http_conn *c = s->conns; c && s->parked; c = c->next) {
		if (!c->parked || c->req->cut || c->req->kind != HTTP_RESPONSE_WHOLE)
			continue;
		http_conn_unpark(c);
		if (http_response_queue(c->req) != MHD_YES)
			http_conn_cut(c);
	}
}

/* Returns whether the library may have work for the connection that no event will announce. */
static bool conn_is_active(const struct http_conn *c)
{
	if (c->parked || c->suspended)
		return false;
	return c->req || c->handed_over || c->target.state != HTTP_TARGET_NONE;
}

uint64_t http_parked_settle(struct http_server *s, uint64_t ms)
{
	uint64_t end_ms = UINT64_MAX;
	bool active = false;

	for (const struct http_conn *c = s->conns; c && s->parked; c = c->next) {
		active |= conn_is_active(c);
		if (c->parked)
			end_ms = MIN_OF(end_ms, c->req->park_end_ms);
	}
	s->active_runs = active ? s->active_runs + 1 : 0;
	if (!s->parked)
		return ms;
	return active || s->completed ? 0 : end_ms - MIN_OF(end_ms, s->run_ms);
}
