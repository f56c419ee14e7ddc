/*
 * The HTTP server's connections.
 *
 * The requests on a connection are handled in http_req.c.
 */
#include "base/http/http_impl.h"

#include <utlist.h>

#include "base/mem.h"

static void on_conn_event(struct http_watch *w)
{
	struct http_conn *c = container_of(w, struct http_conn, watch);

	if (c->target.state == HTTP_TARGET_READING)
		http_target_read(c);
	else
		http_conn_cut(c);
}

struct http_conn *http_conn_new(struct http_server *s, struct MHD_Connection *mhd,
				struct http_origin *origin)
{
	struct http_conn *c = xcalloc(1, sizeof(*c));

	c->server = s;
	c->mhd = mhd;
	c->fd = origin->fd;
	c->origin = origin;
	c->saved_fd = -1;
	c->sink_fd = -1;
	c->watch = (struct http_watch){.fire = on_conn_event, .fd = c->fd};
	c->since_ms = http_now_ms();
	DL_PREPEND(s->conns, c);
	s->conns_count++;
	http_server_sweep(s);
	return c;
}

void http_conn_free(struct http_conn *c)
{
	struct http_server *s = c->server;

	DL_DELETE(s->conns, c);
	s->conns_count--;
	http_origin_unref(c->origin);
	free(c);
	if (!s->accepting && !s->stopped)
		http_server_accepting(s, true);
}

void http_conn_cut(struct http_conn *c)
{
	if (c->handed_over)
		return;
	if (c->req)
		c->req->cut = true;
	if (c->parked || (c->suspended && c->target.state != HTTP_TARGET_READING))
		http_conn_resume(c);
	else
		shutdown(c->fd, SHUT_RDWR);
}
