/*
 * The lifecycle of an HTTP request.
 *
 * This file handles the headers, completion and disconnects. Bodies are in http_body.c, and
 * responses in http_reply.c and http_hijack.c.
 */
#include "base/http/http_tls.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/epoll.h>

#include "base/limits/daemon.h"
#include "base/mem.h"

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
	if (!req->held)
		abort(); /* responding twice is a bug in the handler */
	req->held = false;
	req_unref(req);
}

void http_req_notify_gone(struct http_req *req)
{
	if (!req->held || req->gone_notified)
		return;
	req->gone_notified = true;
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
	req->conn = NULL;
	req->server = NULL;
	if (req->stream)
		http_stream_lost(req->stream);
	http_req_notify_gone(req);
	http_body_abort(req);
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

	req->begun = true;
	req->held = true;
	req->refs++;
	if (req->origin->tunnel && http_origin_on_probation(req->origin))
		http_tunnel_hold(req->origin->tunnel);
	memcpy(req->method, method, strnlen(method, sizeof req->method - 1));
	req->expects = http_req_header(req, "Expect") != NULL;
	req->upgrade = has_token(http_req_header(req, "Connection"), "upgrade");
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
	if (!req->begun)
		req_begin(req, method, version);
	if (req->cut)
		return MHD_NO;
	/* Reject a body whose declared length is too large without reading it. */
	if (req->mode == HTTP_BODY_COLLECT && !req->delivered &&
	    req->content_length > (int64_t)req->body.max)
		http_body_deliver(req, -EMSGSIZE);
	if (req->content_length != 0 && req->kind == HTTP_RESPONSE_NONE &&
	    (req->mode == HTTP_BODY_UNDECIDED || req->delivered)) {
		http_conn_suspend(req->conn, EPOLLRDHUP);
		return MHD_YES;
	}
	if (req->content_length != 0 && http_body_refused(req))
		return MHD_NO;
	if (req->content_length != 0 && req->bare)
		return http_hijack_queue(req);
	req->started = true;
	if (req->content_length != 0)
		http_body_begin(req);
	return MHD_YES;
}

enum MHD_Result http_req_complete(struct http_req *req)
{
	http_conn_unpark(req->conn);
	if (req->cut)
		return MHD_NO;
	req->all_here = true;
	if (req->rest.len) {
		http_conn_suspend(req->conn, 0);
		return MHD_YES;
	}
	req->body_done = true;
	http_body_end(req);
	if (!req->delivered && req->held && req->mode != HTTP_BODY_UNDECIDED)
		http_body_deliver(req, 0);
	switch (req->kind) {
	case HTTP_RESPONSE_NONE:
		http_conn_park(req->conn);
		return MHD_YES;
	case HTTP_RESPONSE_HIJACK:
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
