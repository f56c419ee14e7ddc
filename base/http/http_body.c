/*
 * Request bodies.
 *
 * This file passes a body from libmicrohttpd to the handler, buffered or streamed, and handles
 * bodies that are rejected midway or never completed. See http_server.h.
 */
#include <string.h>
#include <sys/epoll.h>

#include "base/http/http_impl.h"
#include "base/limits/daemon.h"
#include "base/mem.h"

static void count_body(struct http_req *req, size_t bytes)
{
	if (!req->server)
		return;
	req->server->collected += bytes - req->counted;
	req->counted = bytes;
}

void http_body_forget(struct http_req *req)
{
	count_body(req, 0);
}

bool http_body_is_wanted(const struct http_req *req)
{
	return req->mode == HTTP_BODY_COLLECT || req->mode == HTTP_BODY_STREAM;
}

/* Makes the handler's last call, with `e` unless the body is complete. */
static void body_end(struct http_req *req, const struct err *e)
{
	bool collected = req->mode == HTTP_BODY_COLLECT;

	http_req_set_mode(req, HTTP_BODY_DROP);
	if (collected)
		req->ready(req, &req->body, e, req->body_data);
	else
		req->piece(req, NULL, 0, e, req->body_data);
}

void http_body_finish(struct http_req *req, int code)
{
	struct err e = ERR_INIT;

	if (!http_body_is_wanted(req))
		return;
	if (code == -EMSGSIZE)
		err_set(&e, code, "the request's body is larger than %zu bytes", req->body.max);
	else if (code == -ECONNRESET)
		err_set(&e, code, "the client disconnected in the middle of its request");
	else if (code < 0)
		err_set(&e, code, "too many large requests at once; try again");
	body_end(req, code < 0 ? &e : NULL);
}

bool http_body_refused(struct http_req *req)
{
	int64_t left = req->content_length < 0 ? -1 : req->content_length - req->received;

	if (req->kind != HTTP_RESPONSE_WHOLE)
		return false;
	if (left <= LIMIT_HTTP_SWALLOW && req->dropped <= LIMIT_HTTP_SWALLOW && !req->expects &&
	    !req->skip_body)
		return false;
	http_response_raw(req);
	return true;
}

/* Returns the request with the largest incomplete body, if that has more than `size` bytes. */
static struct http_req *largest_incomplete(const struct http_server *s, size_t size)
{
	struct http_req *largest = NULL;

	for (const struct http_conn *c = s->conns; c; c = c->next) {
		struct http_req *req = c->req;

		if (req && req->mode == HTTP_BODY_COLLECT && req->counted > size) {
			largest = req;
			size = req->counted;
		}
	}
	return largest;
}

/*
 * Makes `len` more bytes of `req` fit into the server's budget by rejecting larger uploads, so that
 * clients that stall in large bodies cannot lock out ordinary requests. Returns false if it cannot.
 */
static bool budget_reserve(struct http_req *req, size_t len)
{
	struct http_server *s = req->server;
	size_t size = req->content_length > 0 ? (size_t)req->content_length : req->counted + len;

	while (s->collected + len > LIMIT_HTTP_BODIES) {
		struct http_req *victim = largest_incomplete(s, size);

		if (!victim)
			return false;
		count_body(victim, 0);
		buf_done(&victim->body);
		http_body_finish(victim, -EAGAIN);
	}
	return true;
}

static void collect(struct http_req *req, const char *p, size_t len)
{
	if (!budget_reserve(req, len))
		http_body_finish(req, -EAGAIN);
	else if (buf_add(&req->body, p, len) < 0)
		http_body_finish(req, -EMSGSIZE);
	else
		count_body(req, req->body.len);
}

static void rest_append(struct http_req *req, const char *p, size_t len)
{
	if (!req->rest.max)
		req->rest = BUF_SECRET(4 * HTTP_CONN_MEMORY);
	if (buf_add(&req->rest, p, len) < 0)
		abort(); /* see one_run_delivers_a_bounded_body in http_mhd.c */
}

/* Offers data to the handler. Returns the bytes that it has consumed or that are discarded. */
static size_t piece_offer(struct http_req *req, const char *p, size_t len)
{
	ssize_t n;

	req->body_resumed = false;
	n = req->piece(req, p, len, NULL, req->body_data);
	if (n >= 0 && req->handler != HTTP_HANDLER_DONE)
		return MIN_OF((size_t)n, len);
	http_req_set_mode(req, HTTP_BODY_DROP);
	return len;
}

/*
 * Passes a chunk to the handler and buffers what it does not consume. The connection is suspended
 * before the library's next run.
 */
static void stream_piece(struct http_req *req, const char *p, size_t len)
{
	size_t n = req->rest.len ? 0 : piece_offer(req, p, len);

	if (n == len)
		return;
	rest_append(req, p + n, len - n);
	http_server_kick(req->server);
}

/* Passes buffered data to the handler, and resumes reading once all of it is consumed. */
static void rest_feed(struct http_req *req)
{
	req->rest_off +=
		piece_offer(req, req->rest.p + req->rest_off, req->rest.len - req->rest_off);
	if (req->rest_off < req->rest.len)
		return;
	buf_done(&req->rest);
	req->rest_off = 0;
	http_req_wake(req);
}

/* Tells the handler that the rest of the body will not arrive. Its response is still sent. */
static void upload_cut_short(struct http_req *req, const char *why)
{
	struct err e = ERR_INIT;

	http_req_set_phase(req, HTTP_REQ_TRUNCATED);
	if (req->kind == HTTP_RESPONSE_WHOLE)
		http_response_raw(req);
	if (!http_body_is_wanted(req))
		return;
	err_set(&e, -ECONNRESET, "the request's body %s after %lld bytes", why,
		(long long)req->received);
	http_conn_suspend(req->conn, 0);
	body_end(req, &e);
}

static void upload_poll(struct http_conn *c, uint64_t now_ms)
{
	struct http_req *req = c->req;

	if (req->cut) {
		shutdown(c->fd, SHUT_RDWR); /* the library may have no reason to call back */
		return;
	}
	if (req->rest.len && req->body_resumed)
		rest_feed(req);
	if (req->rest.len)
		http_conn_suspend(c, 0);
	if (c->suspended || req->phase != HTTP_REQ_UPLOADING)
		return;
	if (http_conn_at_eof(c))
		upload_cut_short(req, "ended too early,");
	else if (now_ms - req->last_input_ms >= c->server->opts.idle_ms)
		upload_cut_short(req, "stalled");
}

void http_uploads_poll(struct http_server *s)
{
	uint64_t now_ms = http_now_ms();

	for (struct http_conn *c = s->conns, *next; c; c = next) {
		next = c->next;
		if (c->req && http_req_is_uploading(c->req) && !c->handed_over)
			upload_poll(c, now_ms);
	}
}

enum MHD_Result http_req_body(struct http_req *req, const char *p, size_t *len)
{
	if (req->cut)
		return MHD_NO;
	if (req->mode == HTTP_BODY_DROP && req->kind == HTTP_RESPONSE_NONE &&
	    req->dropped > LIMIT_HTTP_SWALLOW) {
		/* The body is unwanted and there is no response yet, so stop reading. */
		http_conn_suspend(req->conn, 0);
		return MHD_YES;
	}
	req->last_input_ms = http_now_ms();
	if (req->mode == HTTP_BODY_COLLECT)
		collect(req, p, *len);
	else if (req->mode == HTTP_BODY_STREAM)
		stream_piece(req, p, *len);
	else
		req->dropped += *len;
	req->received += (int64_t)*len;
	*len = 0;
	return http_body_refused(req) ? MHD_NO : MHD_YES;
}

/* Resumes the connection to read the body, or reports at once that the client is gone. */
static void body_requested(struct http_req *req)
{
	if (req->conn)
		http_conn_resume(req->conn);
	else
		http_body_finish(req, -ECONNRESET);
}

void http_req_read_body(struct http_req *req, size_t max, http_body_fn ready, void *data)
{
	http_req_set_mode(req, HTTP_BODY_COLLECT);
	req->body = BUF_SECRET(max);
	req->ready = ready;
	req->body_data = data;
	body_requested(req);
}

void http_req_stream_body(struct http_req *req, http_piece_fn piece, void *data)
{
	http_req_set_mode(req, HTTP_BODY_STREAM);
	req->piece = piece;
	req->body_data = data;
	body_requested(req);
}

void http_req_resume_body(struct http_req *req)
{
	req->body_resumed = true;
	if (req->conn)
		http_server_kick(req->server);
}
