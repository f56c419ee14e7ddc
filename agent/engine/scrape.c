/*
 * Scrapes one metric over HTTP.
 *
 * The socket is created on the thread pool, inside the container's network namespace, and used on
 * the event loop. The request is HTTP/1.0, which rules out chunking and keep-alive.
 */
#include "agent/engine/scrape.h"

#include <ctype.h>
#include <errno.h>
#include <netinet/in.h>

#include "agent/engine/engine_impl.h"
#include "base/http/http_client.h"
#include "base/limits/swarm/autoscale.h"
#include "net/kernel/dial.h"

#define PIECE (16u << 10) /* bytes read at once */

struct scrape {
	struct job job;
	struct engine *engine;
	struct scrape_target target;
	char *path;
	scrape_done done; /* NULL once called or cancelled */
	void *arg;
	int fd;
	bool busy;        /* the job is in progress */
	unsigned handles; /* open handles */
	uv_tcp_t tcp;
	uv_timer_t timer;
	uv_connect_t connect;
	uv_write_t write;
	struct buf request;
	struct http_answer head;
	bool in_body, sized;
	uint64_t left; /* remaining body bytes, if `sized` */
	struct exposition body;
	char piece[PIECE];
};

static void scrape_free(struct scrape *s)
{
	struct engine *engine = s->engine;

	if (s->busy || s->handles)
		return;
	if (s->fd >= 0)
		close(s->fd);
	exposition_done(&s->body);
	buf_done(&s->request);
	http_answer_done(&s->head);
	free(s->path);
	free(s);
	engine_release(engine);
}

static void scrape_on_closed(uv_handle_t *h)
{
	struct scrape *s = h->data;

	s->handles--;
	scrape_free(s);
}

static void handles_close(struct scrape *s)
{
	uv_handle_t *all[] = {(uv_handle_t *)&s->tcp, (uv_handle_t *)&s->timer};

	for (size_t i = 0; i < ARRAY_LEN(all); i++)
		if (all[i]->data && !uv_is_closing(all[i]))
			uv_close(all[i], scrape_on_closed);
}

static void scrape_end(struct scrape *s, int status, int64_t sum, const struct err *e)
{
	scrape_done done = s->done;

	s->done = NULL;
	if (done)
		done(s->arg, status, sum, s->body.counter, e);
	handles_close(s);
}

static void scrape_fail(struct scrape *s, int status, const char *what)
{
	struct err e = ERR_INIT;

	(void)err_set(&e, status, "port %u: %s", s->target.port, what);
	scrape_end(s, status, 0, &e);
}

static void body_end(struct scrape *s)
{
	struct err e = ERR_INIT;
	int64_t sum = 0;
	int rc = exposition_end(&s->body, &sum, &e);

	scrape_end(s, rc, sum, rc < 0 ? &e : NULL);
}

static void scrape_body_read(struct scrape *s, const char *p, size_t n)
{
	struct err e = ERR_INIT;

	if (s->sized)
		n = MIN_OF(n, s->left);
	s->left -= s->sized ? n : 0;
	if (exposition_feed(&s->body, p, n, &e) < 0)
		scrape_end(s, e.code, 0, &e);
	else if (s->sized && !s->left)
		body_end(s);
}

/* Starts on the body, whose first `n` bytes have arrived with the head. */
static void scrape_body_begin(struct scrape *s, const char *p, size_t n)
{
	auto_free char *length = http_answer_header(&s->head, "Content-Length");
	auto_free char *encoding = http_answer_header(&s->head, "Transfer-Encoding");
	auto_free char *why = xasprintf("the response has HTTP status %d", s->head.status);

	s->in_body = true;
	s->sized = length && isdigit((unsigned char)*length);
	s->left = s->sized ? strtoull(length, NULL, 10) : 0;
	if (s->head.status != 200)
		scrape_fail(s, -EPROTO, why);
	else if (encoding)
		scrape_fail(s, -EPROTO, "the response is chunked, which HTTP/1.0 does not allow");
	else
		scrape_body_read(s, p, n);
}

static void scrape_head_read(struct scrape *s, const char *p, size_t n)
{
	ssize_t used = http_answer_feed(&s->head, p, n);

	if (used == -EMSGSIZE)
		scrape_fail(s, -EMSGSIZE, "the response headers are too long");
	else if (used < 0)
		scrape_fail(s, -EPROTO, "the response is not HTTP");
	else if (used)
		scrape_body_begin(s, p + used, n - (size_t)used);
}

static void scrape_on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *b)
{
	struct scrape *s = stream->data;

	if (n == 0 || !s->done)
		return;
	if (n > 0 && s->in_body)
		scrape_body_read(s, b->base, (size_t)n);
	else if (n > 0)
		scrape_head_read(s, b->base, (size_t)n);
	else if (n != UV_EOF)
		scrape_fail(s, (int)n, "the connection was lost");
	else if (!s->in_body || s->sized)
		scrape_fail(s, -EPROTO, "the response is truncated");
	else
		body_end(s);
}

static void scrape_on_alloc(uv_handle_t *h, size_t request, uv_buf_t *ret)
{
	struct scrape *s = h->data;

	(void)request;
	*ret = uv_buf_init(s->piece, PIECE);
}

static void scrape_on_written(uv_write_t *w, int status)
{
	(void)w;
	(void)status; /* the read callback reports errors */
}

static void scrape_on_connected(uv_connect_t *c, int status)
{
	struct scrape *s = c->data;
	uv_buf_t request;

	if (!s->done)
		return;
	if (status < 0) {
		scrape_fail(s, status,
			    status == UV_ECONNREFUSED ? "nothing is listening"
						      : uv_strerror(status));
		return;
	}
	request = uv_buf_init((char *)s->request.p, (unsigned)s->request.len);
	if (uv_write(&s->write, (uv_stream_t *)&s->tcp, &request, 1, scrape_on_written) < 0 ||
	    uv_read_start((uv_stream_t *)&s->tcp, scrape_on_alloc, scrape_on_read) < 0)
		scrape_fail(s, -EIO, "the connection was lost");
}

static void scrape_on_late(uv_timer_t *t)
{
	struct scrape *s = t->data;

	if (s->done)
		scrape_fail(s, -ETIMEDOUT, "the request timed out");
}

static void socket_run(struct job *j)
{
	struct scrape *s = container_of(j, struct scrape, job);

	j->status = net_dial_socket((pid_t)s->target.pid, s->target.host_network, &s->fd, &j->err);
}

static void socket_done(struct job *j)
{
	struct scrape *s = container_of(j, struct scrape, job);
	struct sockaddr_in to = {.sin_family = AF_INET,
				 .sin_port = htons((uint16_t)s->target.port),
				 .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

	s->busy = false;
	if (!s->done) {
		scrape_free(s);
		return;
	}
	if (j->status < 0) {
		scrape_end(s, j->status, 0, &j->err);
		return;
	}
	(void)uv_tcp_init(s->engine->config.loop, &s->tcp);
	s->tcp.data = s;
	s->handles++;
	s->connect.data = s;
	if (uv_tcp_open(&s->tcp, s->fd) < 0) {
		scrape_fail(s, -EIO, "cannot use the socket");
		return;
	}
	s->fd = -1; /* the handle owns it now */
	if (uv_tcp_connect(&s->connect, &s->tcp, (struct sockaddr *)&to, scrape_on_connected) < 0)
		scrape_fail(s, -EIO, "cannot connect");
}

struct scrape *scrape_start(struct engine *engine, const struct scrape_target *t, scrape_done done,
			    void *arg)
{
	struct scrape *s = xcalloc(1, sizeof *s);

	s->engine = engine;
	s->target = *t;
	s->target.path = s->path = xstrdup(t->path);
	s->done = done;
	s->arg = arg;
	s->fd = -1;
	s->request = BUF_INIT(2 * LIMIT_METRIC_TEXT + 256);
	s->head.headers = BUF_INIT(LIMIT_METRIC_HEAD);
	exposition_init(&s->body, t->selector);
	buf_addf(&s->request,
		 "GET %s HTTP/1.0\r\nHost: localhost:%u\r\nAccept: text/plain;version=0.0.4\r\n"
		 "User-Agent: shoal\r\nConnection: close\r\n\r\n",
		 s->path, t->port);
	engine_hold(engine);
	(void)uv_timer_init(engine->config.loop, &s->timer);
	s->timer.data = s;
	s->handles++;
	(void)uv_timer_start(&s->timer, scrape_on_late, LIMIT_SCRAPE_MS, 0);
	s->busy = true;
	s->job.run = socket_run;
	s->job.done = socket_done;
	job_start(engine->config.loop, &s->job);
	return s;
}

void scrape_cancel(struct scrape *s)
{
	s->done = NULL;
	handles_close(s);
}
