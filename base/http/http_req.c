/*
 * The lifecycle of an HTTP request.
 *
 * This file handles the headers, completion and disconnects. Bodies are in http_body.c, and
 * responses in http_reply.c and http_hijack.c.
 */
#include "base/http/http_tls.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/epoll.h>

#include "base/limits/daemon.h"
#include "base/mem.h"

/* The legal transitions. A response's kind is set once, in http_response_begin(). */

#define TO(state) (1u << (state))

/* Every phase may also be followed by HTTP_REQ_DETACHED. The library may repeat a callback. */
static const unsigned phase_next[] = {
	[HTTP_REQ_HEAD] = TO(HTTP_REQ_DISPATCHED),
	[HTTP_REQ_DISPATCHED] =
		TO(HTTP_REQ_UPLOADING) | TO(HTTP_REQ_COMPLETE) | TO(HTTP_REQ_DRAINING),
	[HTTP_REQ_UPLOADING] =
		TO(HTTP_REQ_BUFFERED) | TO(HTTP_REQ_COMPLETE) | TO(HTTP_REQ_TRUNCATED),
	[HTTP_REQ_BUFFERED] = TO(HTTP_REQ_BUFFERED) | TO(HTTP_REQ_COMPLETE),
	[HTTP_REQ_COMPLETE] = TO(HTTP_REQ_DRAINING),
	[HTTP_REQ_TRUNCATED] = 0,
	[HTTP_REQ_DRAINING] = 0,
	[HTTP_REQ_DETACHED] = 0,
};
static const unsigned mode_next[] = {
	[HTTP_BODY_UNDECIDED] = TO(HTTP_BODY_COLLECT) | TO(HTTP_BODY_STREAM) | TO(HTTP_BODY_DROP),
	[HTTP_BODY_COLLECT] = TO(HTTP_BODY_DROP),
	[HTTP_BODY_STREAM] = TO(HTTP_BODY_DROP),
	[HTTP_BODY_DROP] = TO(HTTP_BODY_DROP),
};
static const unsigned handler_next[] = {
	[HTTP_HANDLER_NONE] = TO(HTTP_HANDLER_ACTIVE),
	[HTTP_HANDLER_ACTIVE] = TO(HTTP_HANDLER_NOTIFIED) | TO(HTTP_HANDLER_DONE),
	[HTTP_HANDLER_NOTIFIED] = TO(HTTP_HANDLER_DONE),
	[HTTP_HANDLER_DONE] = 0,
};

bool http_req_is_uploading(const struct http_req *req)
{
	return req->phase == HTTP_REQ_UPLOADING || req->phase == HTTP_REQ_BUFFERED;
}

void http_req_set_phase(struct http_req *req, enum http_req_phase phase)
{
	assert((phase_next[req->phase] | TO(HTTP_REQ_DETACHED)) & TO(phase));
	req->server->uploads -= http_req_is_uploading(req);
	req->phase = phase;
	req->server->uploads += http_req_is_uploading(req);
}

void http_req_set_mode(struct http_req *req, enum http_body_mode mode)
{
	assert(mode_next[req->mode] & TO(mode));
	req->mode = mode;
}

static void handler_set(struct http_req *req, enum http_handler_state state)
{
	assert(handler_next[req->handler] & TO(state));
	req->handler = state;
}

void http_req_new(struct http_conn *c, char *target, size_t target_start)
{
	struct http_req *req = xcalloc(1, sizeof(*req));

	req->server = c->server;
	req->conn = c;
	req->origin = http_origin_ref(c->origin);
	req->target = target;
	req->target_start = target_start;
	req->refs = 1;
	c->req = req;
	c->since_ms = http_now_ms();
}

static void req_unref(struct http_req *req)
{
	if (--req->refs > 0)
		return;
	http_response_drop(req);
	if (req->done)
		req->done(req->state);
	http_query_done(&req->query);
	buf_done(&req->body);
	buf_done(&req->rest);
	http_origin_unref(req->origin);
	free(req->target);
	free(req);
}

void http_req_release(struct http_req *req)
{
	handler_set(req, HTTP_HANDLER_DONE);
	req_unref(req);
}

void http_req_notify_gone(struct http_req *req)
{
	if (req->handler != HTTP_HANDLER_ACTIVE)
		return;
	handler_set(req, HTTP_HANDLER_NOTIFIED);
	if (req->gone)
		req->gone(req, req->state);
}

/* Detaches the request from its connection, after the response or a disconnect. */
void http_conn_drop_req(struct http_conn *c)
{
	struct http_req *req = c->req;

	if (!req)
		return;
	http_conn_unpark(c);
	c->server->completed = true;
	c->req = NULL;
	c->suspended = false;
	c->since_ms = http_now_ms();
	http_watch_stop(c->server, &c->watch);
	http_target_reset(c);
	http_body_forget(req);
	http_req_set_phase(req, HTTP_REQ_DETACHED);
	req->conn = NULL;
	req->server = NULL;
	if (req->stream)
		http_stream_lost(req->stream);
	http_req_notify_gone(req);
	http_body_finish(req, -ECONNRESET);
	req_unref(req);
}

/* Callbacks from the library: headers, then body chunks, then completion */

static bool has_token(const char *list, const char *token)
{
	size_t n = strlen(token);

	while (list && *list) {
		list += strspn(list, " \t,");
		if (strncasecmp(list, token, n) == 0 && strchr(" \t,", list[n]))
			return true;
		list += strcspn(list, ",");
	}
	return false;
}

static void reply_text(struct http_req *req, int status, const char *text)
{
	struct buf body = BUF_INIT(ERR_MSG_MAX * 2);

	buf_addf(&body, "{\"message\":\"%s\"}\n", text);
	http_reply(req, status, "application/json", &body);
}

static void req_begin(struct http_req *req, const char *method, const char *version)
{
	struct http_server *s = req->server;
	struct err e = ERR_INIT;
	const char *refusal;
	int status;

	http_req_set_phase(req, HTTP_REQ_DISPATCHED);
	handler_set(req, HTTP_HANDLER_ACTIVE);
	req->refs++;
	if (req->origin->tunnel && http_origin_on_probation(req->origin))
		http_tunnel_hold(req->origin->tunnel);
	memcpy(req->method, method, strnlen(method, sizeof req->method - 1));
	req->expects = http_req_header(req, "Expect") != NULL;
	/* As in Docker, the header Upgrade suffices. */
	req->upgrade = has_token(http_req_header(req, "Connection"), "upgrade") ||
		       http_req_header(req, "Upgrade");
	req->is_1_0 = strcmp(version, "HTTP/1.0") == 0;
	refusal = http_head_check(req, &status);
	if (refusal)
		reply_text(req, status, refusal);
	else if (http_target_parse(req->target, &req->path, &req->query, &e) < 0)
		reply_text(req, 400, e.msg);
	else
		s->opts.request(req, s->opts.data);
}

enum MHD_Result http_req_headers(struct http_req *req, const char *method, const char *version)
{
	if (req->phase == HTTP_REQ_HEAD)
		req_begin(req, method, version);
	if (req->cut)
		return MHD_NO;
	if (req->content_length == 0) {
		http_req_set_phase(req, HTTP_REQ_COMPLETE);
		return MHD_YES;
	}
	/* Reject a body whose declared length is too large without reading it. */
	if (req->mode == HTTP_BODY_COLLECT && req->content_length > (int64_t)req->body.max)
		http_body_finish(req, -EMSGSIZE);
	if (req->kind == HTTP_RESPONSE_NONE && !http_body_is_wanted(req)) {
		http_conn_suspend(req->conn, EPOLLRDHUP);
		return MHD_YES;
	}
	if (http_body_refused(req))
		return MHD_NO;
	if (req->kind == HTTP_RESPONSE_BARE)
		return http_hijack_queue(req);
	req->last_input_ms = http_now_ms();
	http_req_set_phase(req, HTTP_REQ_UPLOADING);
	return MHD_YES;
}

enum MHD_Result http_req_complete(struct http_req *req)
{
	http_conn_unpark(req->conn);
	if (req->cut)
		return MHD_NO;
	if (req->rest.len) {
		http_req_set_phase(req, HTTP_REQ_BUFFERED);
		http_conn_suspend(req->conn, 0);
		return MHD_YES;
	}
	if (http_req_is_uploading(req))
		http_req_set_phase(req, HTTP_REQ_COMPLETE);
	http_body_finish(req, 0);
	switch (req->kind) {
	case HTTP_RESPONSE_NONE:
		http_conn_park(req->conn);
		return MHD_YES;
	case HTTP_RESPONSE_HIJACK:
	case HTTP_RESPONSE_BARE:
		return http_hijack_queue(req);
	default:
		return http_response_queue(req);
	}
}

/* The handler's interface */

void http_req_wake(struct http_req *req)
{
	if (req->conn)
		http_conn_resume(req->conn);
}

const char *http_req_method(const struct http_req *req)
{
	return req->method;
}

const char *http_req_path(const struct http_req *req)
{
	return req->path;
}

const struct http_query *http_req_query(const struct http_req *req)
{
	return &req->query;
}

const char *http_req_arg(const struct http_req *req, const char *name)
{
	return http_query_get(&req->query, name);
}

const char *http_req_header(const struct http_req *req, const char *name)
{
	return req->conn ? MHD_lookup_connection_value(req->conn->mhd, MHD_HEADER_KIND, name)
			 : NULL;
}

void http_req_own(struct http_req *req, void *state,
		  void (*gone)(struct http_req *req, void *state), void (*done)(void *state))
{
	req->state = state;
	req->gone = gone;
	req->done = done;
}

bool http_req_is_gone(const struct http_req *req)
{
	return !req->conn;
}
