/*
 * The fast path, which serves simple requests on the admin's Unix socket without the library.
 *
 * The library clears about 96 KB of a connection's memory for every request. With many clients that
 * empties the CPU's caches, and costs more than a small request itself. A connection therefore
 * starts on the fast path, and "falls back" to the library for good at the first thing that is not
 * a simple request (http_simple.h) with a small, whole response.
 *
 * A request is only peeked at, and stays in the socket until its response has been sent. So the
 * connection can fall back at any moment: the library reads the request as if it had just arrived,
 * and finds that its handler has already been called. All errors, half-closes and pipelined
 * requests are handled in that way.
 */
#include "base/http/http_impl.h"

#include <string.h>
#include <strings.h>
#include <sys/epoll.h>
#include <time.h>
#include <utlist.h>

#include "base/http/http_simple.h"
#include "base/mem.h"

/*
 * Linux writes this many bytes to a Unix socket entirely or not at all, provided that they are less
 * than half of its send buffer.
 */
#define RESPONSE_MAX (16 << 10)
#define RESPONSE_HEAD_USUAL 300 /* bytes */
#define EVENTS_PER_TURN 64

/* ---- Connections ---- */

bool http_fast_add(struct http_server *s, int fd, struct http_origin *origin)
{
	/* Edge-triggered, because a request that is being handled is still readable. */
	struct epoll_event ev = {.events = EPOLLIN | EPOLLRDHUP | EPOLLET, .data.ptr = origin};
	int buffer = 0;

	if (origin->peer.transport != HTTP_UNIX ||
	    getsockopt(fd, SOL_SOCKET, SO_SNDBUF, &buffer, &(socklen_t){sizeof buffer}) < 0 ||
	    buffer < 4 * RESPONSE_MAX || epoll_ctl(s->fast_fd, EPOLL_CTL_ADD, fd, &ev) < 0)
		return false;
	origin->fd = fd;
	http_conn_new(s, origin)->fast = HTTP_FAST_IDLE;
	return true;
}

/* Changes the state, and with it the membership of the server's queue. */
static void fast_set(struct http_conn *c, enum http_fast_state state)
{
	if (c->fast == HTTP_FAST_QUEUED)
		DL_DELETE2(c->server->fast_queue, c, fast_prev, fast_next);
	c->fast = state;
	if (state == HTTP_FAST_QUEUED)
		DL_APPEND2(c->server->fast_queue, c, fast_prev, fast_next);
}

static void fast_leave(struct http_conn *c)
{
	fast_set(c, HTTP_FAST_OFF);
	(void)epoll_ctl(c->server->fast_fd, EPOLL_CTL_DEL, c->fd, NULL);
	http_server_kick(c->server);
}

/* The caller must not use the connection afterwards. */
static void fast_fall_back(struct http_conn *c)
{
	fast_leave(c);
	if (c->req)
		c->req->reread = c->req->phase == HTTP_REQ_COMPLETE;
	http_conn_add(c->server, c->fd, c->origin);
}

static void fast_close(struct http_conn *c)
{
	auto_close int fd = c->fd;

	fast_leave(c);
	(void)shutdown(fd, SHUT_RDWR); /* a child that is being spawned may have a duplicate */
	http_conn_free(c);
}

/* ---- Responses ---- */

static void number_add(struct buf *out, size_t value)
{
	if (value >= 10)
		number_add(out, value / 10);
	(void)buf_addc(out, (char)('0' + value % 10));
}

static const char *date_header(struct http_server *s)
{
	time_t now = time(NULL);
	struct tm tm;

	if (now != s->date_time && gmtime_r(&now, &tm))
		(void)strftime(s->date, sizeof s->date, "Date: %a, %d %b %Y %H:%M:%S GMT\r\n", &tm);
	s->date_time = now;
	return s->date;
}

/* Returns false for the responses whose headers the library interprets, drops or extends. */
static bool response_is_simple(const struct http_req *req)
{
	static const char *const special[] = {"Connection", "Content-Length", "Date",
					      "Transfer-Encoding"};

	for (size_t i = 0; i < req->headers_count; i++)
		for (size_t k = 0; k < ARRAY_LEN(special); k++)
			if (!*req->headers[i].value ||
			    strcasecmp(req->headers[i].name, special[k]) == 0)
				return false;
	return req->kind == HTTP_RESPONSE_WHOLE && req->status >= MHD_HTTP_OK &&
	       req->status != MHD_HTTP_NOT_MODIFIED && !req->server->closing;
}

/* Returns 0, or -EMSGSIZE if `out` is too small. */
static int response_render(const struct http_req *req, struct buf *out)
{
	bool has_content = req->status != MHD_HTTP_NO_CONTENT;

	(void)buf_reserve(out, RESPONSE_HEAD_USUAL + req->response.len);
	(void)buf_adds(out, "HTTP/1.1 ");
	number_add(out, (size_t)req->status);
	(void)buf_addc(out, ' ');
	(void)buf_adds(out, MHD_get_reason_phrase_for((unsigned)req->status));
	(void)buf_adds(out, "\r\n");
	(void)buf_adds(out, date_header(req->server));
	http_response_headers_write(req, out);
	if (has_content) {
		(void)buf_adds(out, "Content-Length: ");
		number_add(out, req->response.len);
		(void)buf_adds(out, "\r\n");
	}
	(void)buf_adds(out, "\r\n");
	if (has_content && strcmp(req->method, "HEAD") != 0)
		(void)buf_join(out, &req->response);
	return buf_status(out);
}

/* Removes the request from the socket. */
static bool request_consume(const struct http_conn *c)
{
	char bytes[HTTP_SIMPLE_BYTES];
	size_t len = c->req->simple->len;
	ssize_t got = recv(c->fd, bytes, len, MSG_DONTWAIT);

	explicit_bzero(bytes, len);
	return got == (ssize_t)len;
}

static void response_send(struct http_conn *c)
{
	auto_buf out = BUF_INIT(RESPONSE_MAX);
	ssize_t sent = -1;

	if (response_is_simple(c->req) && response_render(c->req, &out) == 0)
		sent = send(c->fd, out.p, out.len, MSG_NOSIGNAL | MSG_DONTWAIT);
	if (sent < 0) {
		fast_fall_back(c);
	} else if ((size_t)sent == out.len && request_consume(c)) {
		fast_set(c, HTTP_FAST_IDLE);
		http_conn_drop_req(c);
	} else {
		fast_close(c);
	}
}

/* ---- Requests ---- */

/* Continues a complete request after its handler has acted. */
static void request_advance(struct http_conn *c)
{
	fast_set(c, HTTP_FAST_ACTIVE);
	http_body_finish(c->req, 0);
	if (c->req->kind == HTTP_RESPONSE_NONE)
		fast_set(c, HTTP_FAST_WAITING);
	else
		response_send(c);
}

static void request_start(struct http_conn *c, struct http_simple *simple)
{
	size_t len = simple->body_len;
	struct http_req *req;

	fast_set(c, HTTP_FAST_ACTIVE);
	http_req_new(c, xstrdup(simple->target), 0);
	req = c->req;
	req->simple = simple;
	req->content_length = (int64_t)len;
	http_req_begin(req, simple->method, MHD_HTTP_VERSION_1_1);
	if (len > 0 && (req->mode != HTTP_BODY_COLLECT || len > req->body.max)) {
		fast_fall_back(c);
		return;
	}
	if (len > 0)
		http_body_collect(req, simple->body, len);
	http_req_set_phase(req, HTTP_REQ_COMPLETE);
	request_advance(c);
}

static void input_examine(struct http_conn *c, uint32_t events)
{
	char bytes[HTTP_SIMPLE_BYTES + 1];
	ssize_t got = recv(c->fd, bytes, sizeof bytes, MSG_PEEK | MSG_DONTWAIT);
	struct http_simple *simple = NULL;

	if (got > 0) {
		if (events == EPOLLIN)
			simple = http_simple_parse(bytes, (size_t)got);
		explicit_bzero(bytes, (size_t)got);
	}
	if (simple)
		request_start(c, simple);
	else if (got == 0)
		fast_close(c);
	else
		fast_fall_back(c);
}

void http_fast_poll(struct http_server *s)
{
	struct epoll_event ready[EVENTS_PER_TURN];
	int n = epoll_wait(s->fast_fd, ready, (int)ARRAY_LEN(ready), 0);

	/* A handler may cut other connections, but that does not free them. */
	for (int i = 0; i < n; i++) {
		struct http_conn *c = ((struct http_origin *)ready[i].data.ptr)->conn;

		if (c->req)
			fast_fall_back(c);
		else
			input_examine(c, ready[i].events);
	}
}

void http_fast_wake(struct http_conn *c)
{
	if (c->fast != HTTP_FAST_WAITING)
		return;
	fast_set(c, HTTP_FAST_QUEUED);
	http_server_kick(c->server);
}

void http_fast_respond(struct http_server *s)
{
	while (s->fast_queue)
		request_advance(s->fast_queue);
}
