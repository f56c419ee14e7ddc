/*
 * HTTP responses.
 *
 * A response is sent whole, pulled from the handler chunk by chunk, or pushed by the handler as
 * events occur.
 */
#include "base/http/http_impl.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/epoll.h>

#include "base/http/http_heartbeat.h"
#include "base/limits/daemon.h"
#include "base/mem.h"

#define READER_BLOCK (32u << 10)

/* A response that is rendered as the client reads it. The library's response object owns it. */
struct puller {
	struct http_conn *conn;
	struct http_pull pull;
	struct buf out;
	size_t off;
	bool ended;
};

struct http_stream {
	struct http_conn *conn; /* NULL before the headers are queued and after a disconnect */
	struct http_req *req;   /* held by the handler until end or abort */
	struct buf queue;
	size_t off;
	struct buf filtered; /* taken from the queue, and not yet sent */
	bool ended, failed, aborted, lost, refused;
	void (*drain)(struct http_stream *st, void *data);
	void *drain_data;
	const void *heartbeat; /* or NULL */
	size_t heartbeat_len;
	uint64_t heartbeat_ms, silent_since_ms;
	bool written;  /* since the last sweep */
	unsigned refs; /* the handler, the request, and the library's response */
};

/* Headers */

static bool header_is_clean(const char *text)
{
	for (; *text; text++)
		if ((unsigned char)*text < ' ' || *text == 0x7f)
			return false;
	return true;
}

void http_reply_header(struct http_req *req, const char *name, const char *value)
{
	if (req->headers_count == HTTP_HEADERS_MAX)
		abort();
	/* Drop a value with control characters, to prevent header injection. */
	if (!header_is_clean(value))
		return;
	req->headers[req->headers_count++] =
		(struct http_header){.name = xstrdup(name), .value = xstrdup(value)};
}

bool http_response_needs_no_store(const struct http_req *req)
{
	if (req->origin->peer.transport != HTTP_TLS &&
	    req->origin->peer.transport != HTTP_PLAIN_TCP)
		return false;
	for (size_t i = 0; i < req->headers_count; i++)
		if (strcasecmp(req->headers[i].name, "Cache-Control") == 0)
			return false;
	return true;
}

void http_response_headers(struct http_req *req, struct MHD_Response *response)
{
	struct http_server *s = req->server;

	for (size_t i = 0; i < s->headers_count && !req->anonymous; i++)
		MHD_add_response_header(response, s->headers[i].name, s->headers[i].value);
	for (size_t i = 0; i < req->headers_count; i++)
		MHD_add_response_header(response, req->headers[i].name, req->headers[i].value);
	if (http_response_needs_no_store(req))
		MHD_add_response_header(response, "Cache-Control", "no-store");
	if (req->type)
		MHD_add_response_header(response, "Content-Type", req->type);
	if (s->closing || http_origin_on_probation(req->origin))
		MHD_add_response_header(response, "Connection", "close");
}

/* Records the response and discards the rest of the body. */
void http_response_begin(struct http_req *req, enum http_response_kind kind, int status,
			 const char *type)
{
	if (req->kind != HTTP_RESPONSE_NONE)
		abort(); /* responding twice is a bug in the handler */
	req->kind = kind;
	req->status = status;
	req->type = xstrdup(type);
	http_req_set_mode(req, HTTP_BODY_DROP);
	if (http_origin_on_probation(req->origin))
		req->anonymous = req->skip_body = true;
	if (req->replied)
		req->replied(req->replied_arg, status);
}

/* The filter */

void http_reply_filter(struct http_req *req, http_filter_fn filter, void *arg)
{
	req->filter = filter;
	req->filter_arg = arg;
}

/* Replaces the contents of `body` with the filter's output, which may exceed the buffer's limit. */
static void body_filter(const struct http_req *req, struct buf *body)
{
	struct buf out = BUF_INIT(SIZE_MAX / 2);

	if (!req->filter || body->len == 0)
		return;
	out.secret = body->secret;
	req->filter(req->filter_arg, req->type, body->p, body->len, &out);
	buf_done(body);
	*body = out;
}

/* Whole responses */

void http_reply(struct http_req *req, int status, const char *type, struct buf *body)
{
	http_response_begin(req, HTTP_RESPONSE_WHOLE, status, type);
	if (body) {
		req->response = *body;
		*body = (struct buf){.max = body->max};
		body_filter(req, &req->response);
	}
	/* The library accepts no response once the client has stopped sending mid-body. */
	if (req->phase == HTTP_REQ_TRUNCATED) {
		http_response_raw(req);
		shutdown(req->conn->fd, SHUT_RD);
	}
	http_req_wake(req);
	http_req_release(req);
}

static struct MHD_Response *whole_response(struct http_req *req)
{
	size_t len = req->response.len;
	char *p;

	if (len == 0)
		return MHD_create_response_from_buffer(0, (void *)"", MHD_RESPMEM_PERSISTENT);
	p = buf_take(&req->response);
	return MHD_create_response_from_buffer(len, p, MHD_RESPMEM_MUST_FREE);
}

void http_headers_write(const struct http_header *headers, size_t count, struct buf *ret)
{
	for (size_t i = 0; i < count; i++)
		(void)buf_addf(ret, "%s: %s\r\n", headers[i].name, headers[i].value);
}

void http_response_write(const struct http_req *req, struct buf *ret)
{
	buf_addf(ret, "HTTP/1.1 %d %s\r\nConnection: close\r\nContent-Length: %zu\r\n", req->status,
		 MHD_get_reason_phrase_for((unsigned)req->status), req->response.len);
	if (!req->anonymous)
		http_headers_write(req->server->headers, req->server->headers_count, ret);
	http_headers_write(req->headers, req->headers_count, ret);
	if (http_response_needs_no_store(req))
		buf_adds(ret, "Cache-Control: no-store\r\n");
	if (req->type)
		buf_addf(ret, "Content-Type: %s\r\n", req->type);
	buf_adds(ret, "\r\n");
	if (strcmp(req->method, "HEAD") != 0)
		buf_add(ret, req->response.p, req->response.len);
}

/* Pulled responses */

void http_reply_pull(struct http_req *req, int status, const char *type,
		     const struct http_pull *pull)
{
	http_response_begin(req, HTTP_RESPONSE_PULL, status, type);
	req->pull = *pull;
	http_req_wake(req);
	http_req_release(req);
}

static ssize_t pull_read(void *cls, uint64_t pos, char *to, size_t max)
{
	struct puller *p = cls;
	size_t n;

	if (!p->conn->req || p->conn->req->cut)
		return MHD_CONTENT_READER_END_WITH_ERROR;
	if (p->off == p->out.len) {
		int rc = 0;

		buf_reset(&p->out);
		p->out.max = LIMIT_HTTP_ANSWER;
		p->off = 0;
		if (!p->ended)
			rc = p->pull.pull(p->pull.data, &p->out);
		if (rc < 0 || buf_status(&p->out) < 0)
			return MHD_CONTENT_READER_END_WITH_ERROR;
		p->ended = rc == 0;
		body_filter(p->conn->req, &p->out);
		if (p->out.len == 0)
			return p->ended ? MHD_CONTENT_READER_END_OF_STREAM
					: http_conn_yield(p->conn);
	}
	n = MIN_OF(max, p->out.len - p->off);
	memcpy(to, p->out.p + p->off, n);
	p->off += n;
	return (ssize_t)n;
}

static void pull_free(void *cls)
{
	struct puller *p = cls;

	if (p->pull.done)
		p->pull.done(p->pull.data);
	buf_done(&p->out);
	free(p);
}

static struct MHD_Response *pull_response(struct http_req *req)
{
	struct puller *p = xcalloc(1, sizeof(*p));

	p->conn = req->conn;
	p->pull = req->pull;
	buf_init(&p->out, LIMIT_HTTP_ANSWER);
	req->pull = (struct http_pull){0};
	return MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, READER_BLOCK, pull_read, p,
						 pull_free);
}

/* Pushed responses */

static void stream_unref(struct http_stream *st)
{
	if (--st->refs > 0)
		return;
	buf_done(&st->queue);
	buf_done(&st->filtered);
	free(st);
}

struct http_stream *http_reply_stream(struct http_req *req, int status, const char *type,
				      size_t queue_max)
{
	struct http_stream *st = xcalloc(1, sizeof(*st));

	http_response_begin(req, HTTP_RESPONSE_STREAM, status, type);
	buf_init(&st->queue, queue_max ? queue_max : LIMIT_HTTP_STREAM);
	st->req = req;
	st->refs = 2;
	st->lost = !req->conn;
	req->stream = st;
	http_req_wake(req);
	return st;
}

static void stream_wake(struct http_stream *st)
{
	if (st->conn)
		http_conn_resume(st->conn);
}

size_t http_stream_space(const struct http_stream *st)
{
	return st->queue.max - (st->queue.len - st->off);
}

int http_stream_write(struct http_stream *st, const void *p, size_t len)
{
	if (st->lost || st->ended || st->aborted)
		return -EPIPE;
	if (len > st->queue.max)
		return -EMSGSIZE;
	if (len > http_stream_space(st)) {
		st->refused = true;
		return -ENOBUFS;
	}
	if (st->queue.len + len > st->queue.max) {
		buf_shift(&st->queue, st->off);
		st->off = 0;
	}
	buf_add(&st->queue, p, len);
	st->written = true;
	stream_wake(st);
	return 0;
}

void http_stream_heartbeat(struct http_stream *st, const void *p, size_t len, uint64_t interval_ms)
{
	st->heartbeat = p;
	st->heartbeat_len = len;
	st->heartbeat_ms = interval_ms;
	st->silent_since_ms = http_now_ms();
}

/* While the queue has data, the handler may be in the middle of a record. */
void http_stream_sweep(struct http_stream *st, uint64_t now_ms)
{
	if (!st->heartbeat)
		return;
	if (!st->written && st->queue.len == st->off &&
	    now_ms >= st->silent_since_ms + st->heartbeat_ms)
		(void)http_stream_write(st, st->heartbeat, st->heartbeat_len);
	if (st->written || st->queue.len > st->off)
		st->silent_since_ms = now_ms;
	st->written = false;
}

void http_stream_on_drain(struct http_stream *st, void (*drain)(struct http_stream *st, void *data),
			  void *data)
{
	st->drain = drain;
	st->drain_data = data;
}

static void stream_finish(struct http_stream *st)
{
	struct http_req *req = st->req;

	st->req = NULL;
	st->drain = NULL;
	stream_wake(st);
	stream_unref(st);
	http_req_release(req);
}

void http_stream_end(struct http_stream *st)
{
	st->ended = true;
	stream_finish(st);
}

void http_stream_fail(struct http_stream *st)
{
	st->failed = true;
	http_stream_end(st);
}

void http_stream_abort(struct http_stream *st)
{
	st->aborted = true;
	stream_finish(st);
}

void http_stream_lost(struct http_stream *st)
{
	st->lost = true;
	st->conn = NULL;
	buf_done(&st->queue);
	st->off = 0;
}

/* Dequeues bytes, and calls `drain` once a queue that rejected a write is half empty. */
static size_t stream_take(struct http_stream *st, char *to, size_t max)
{
	size_t n = MIN_OF(max, st->queue.len - st->off);

	memcpy(to, st->queue.p + st->off, n);
	st->off += n;
	if (st->off == st->queue.len) {
		buf_reset(&st->queue);
		st->off = 0;
	}
	if (st->refused && http_stream_space(st) >= st->queue.max / 2) {
		st->refused = false;
		if (st->drain)
			st->drain(st, st->drain_data);
	}
	return n;
}

/* Like stream_take(), through the request's filter. Returns 0 only if nothing is left to send. */
static size_t stream_take_filtered(struct http_stream *st, const struct http_req *req, char *to,
				   size_t max)
{
	size_t n;

	while (st->filtered.len == 0 && st->queue.len > st->off) {
		n = stream_take(st, to, max);
		st->filtered.max = SIZE_MAX / 2;
		req->filter(req->filter_arg, req->type, to, n, &st->filtered);
	}
	n = MIN_OF(max, st->filtered.len);
	if (n > 0) {
		memcpy(to, st->filtered.p, n);
		buf_shift(&st->filtered, n);
	}
	return n;
}

static ssize_t stream_read(void *cls, uint64_t pos, char *to, size_t max)
{
	struct http_stream *st = cls;
	struct http_conn *c = st->conn;
	size_t n;

	if (st->aborted || !c || !c->req || c->req->cut)
		return MHD_CONTENT_READER_END_WITH_ERROR;
	if (c->req->filter && (n = stream_take_filtered(st, c->req, to, max)) > 0)
		return (ssize_t)n;
	if (st->queue.len > st->off)
		return (ssize_t)stream_take(st, to, max);
	if (st->ended)
		return st->failed ? MHD_CONTENT_READER_END_WITH_ERROR
				  : MHD_CONTENT_READER_END_OF_STREAM;
	http_conn_suspend(c, EPOLLRDHUP);
	return 0;
}

static void stream_free(void *cls)
{
	struct http_stream *st = cls;

	st->conn = NULL;
	st->lost = true;
	stream_unref(st);
}

static struct MHD_Response *stream_response(struct http_req *req)
{
	struct http_stream *st = req->stream;

	st->conn = req->conn;
	st->refs++;
	return MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, READER_BLOCK, stream_read, st,
						 stream_free);
}

/* Handing responses to the library */

enum MHD_Result http_response_queue(struct http_req *req)
{
	struct MHD_Connection *mhd = req->conn->mhd;
	struct MHD_Response *response;
	enum MHD_Result rc;

	if (req->kind == HTTP_RESPONSE_WHOLE) {
		response = whole_response(req);
	} else {
		/* A streamed response has no timeout. */
		MHD_set_connection_option(mhd, MHD_CONNECTION_OPTION_TIMEOUT, 0u);
		response =
			req->kind == HTTP_RESPONSE_PULL ? pull_response(req) : stream_response(req);
	}
	if (!response)
		abort(); /* out of memory */
	http_response_headers(req, response);
	rc = MHD_queue_response(mhd, (unsigned)req->status, response);
	MHD_destroy_response(response);
	return rc;
}

/* Frees the response, and completes the callbacks of one that was never sent. */
void http_response_drop(struct http_req *req)
{
	if (req->stream)
		stream_unref(req->stream);
	if (req->pull.done)
		req->pull.done(req->pull.data);
	if (req->hijack.opened)
		req->hijack.opened(NULL, req->hijack.data);
	buf_done(&req->response);
	free(req->type);
	for (size_t i = 0; i < req->headers_count; i++) {
		free(req->headers[i].name);
		free(req->headers[i].value);
	}
}
