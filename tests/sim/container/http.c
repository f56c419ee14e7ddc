/*
 * A replacement for the HTTP server, which connects the simulated clients to the real router and
 * handlers. It follows base/http/http_server.h, and checks that the handlers do.
 */
#include "api/error.h"
#include "api/router.h"
#include "base/http/http_peer.h"
#include "base/mem.h"
#include "sim/container/rig.h"
#include "unit/wrap.h"

#define BODY_MAX 4096

/* It is also the request's struct http_stream and struct http_hijack. */
struct http_req {
	struct request *r;
	const char *method;
	char *target, *path;
	struct http_query query;
	struct buf body;
	void *state;
	void (*gone)(struct http_req *req, void *state);
	void (*done)(void *state);
	struct http_hijack_cb hijack;
	bool opened, paused, full;
	size_t input; /* bytes that the client has sent, and the daemon has not read */
	bool input_disconnects;
};

void http_send(struct request *r, const char *method, const char *target, const char *body)
{
	struct http_req *req = xcalloc(1, sizeof *req);

	*req = (struct http_req){
		.r = r, .method = method, .target = xstrdup(target), .body = BUF_INIT(BODY_MAX)};
	r->http = req;
	(void)http_target_parse(req->target, &req->path, &req->query, NULL);
	(void)buf_adds(&req->body, str_or_empty(body));
	api_router_request(req, rig.router);
}

void http_disconnect(struct request *r)
{
	struct http_req *req = r->http;

	if (r->gone || r->ended)
		return;
	TRACE("request %u disconnects", r->number);
	r->gone = true;
	if (req->opened)
		req->hijack.lost((struct http_hijack *)req, req->hijack.data);
	else if (req->gone && !req->hijack.opened)
		req->gone(req, req->state);
}

/* ---- Requests ---- */

static const struct http_peer local_peer = {.transport = HTTP_UNIX};

STUB(http_req_peer, const struct http_peer *, (const struct http_req *req), &local_peer);
STUB(http_req_method, const char *, (const struct http_req *req), req->method);
STUB(http_req_path, const char *, (const struct http_req *req), req->path);
STUB(http_req_query, const struct http_query *, (const struct http_req *req), &req->query);
STUB(http_req_is_gone, bool, (const struct http_req *req), req->r->gone);
STUB(http_req_arg, const char *, (const struct http_req *req, const char *name),
     http_query_get(&req->query, name));
STUB(http_req_header, const char *, (const struct http_req *req, const char *name),
     strcmp(name, "Content-Type") == 0 && req->body.len ? "application/json" : NULL);
STUB(http_req_read_body, void, (struct http_req * req, size_t max, http_body_fn ready, void *data),
     ready(req, &req->body, NULL, data));

WRAP(http_req_own);
void wrap_http_req_own(struct http_req *req, void *state,
		       void (*gone)(struct http_req *req, void *state), void (*done)(void *state))
{
	req->state = state;
	req->gone = gone;
	req->done = done;
}

/* ---- Responses ---- */

static void state_free(void *arg)
{
	struct http_req *req = arg;

	req->done(TAKE_PTR(req->state));
}

static void respond(struct http_req *req, int status)
{
	if (req->r->responded)
		request_fail(req->r, "a second response has the status %d", status);
	req->r->status = status;
	request_responded(req->r);
}

STUB(http_reply_header, void, (struct http_req * req, const char *name, const char *value), 0);

WRAP(http_reply_stream);
struct http_stream *wrap_http_reply_stream(struct http_req *req, int status, const char *type,
					   size_t queue_max)
{
	respond(req, status);
	return (struct http_stream *)req;
}

STUB(http_stream_write, int, (struct http_stream * st, const void *p, size_t n),
     buf_add(&((struct http_req *)st)->r->body, p, n));

WRAP(http_stream_end);
void wrap_http_stream_end(struct http_stream *st)
{
	struct http_req *req = (struct http_req *)st;

	request_ended(req->r);
	(void)daemon_after(0, state_free, req);
}

WRAP(http_reply);
void wrap_http_reply(struct http_req *req, int status, const char *type, struct buf *body)
{
	if (body) {
		(void)buf_add(&req->r->body, body->p, body->len);
		buf_done(body);
	}
	wrap_http_stream_end(wrap_http_reply_stream(req, status, type, 0));
}

WRAP(http_reply_error);
void wrap_http_reply_error(struct http_req *req, int status, const char *message)
{
	(void)buf_adds(&req->r->body, message);
	wrap_http_reply(req, status, NULL, NULL);
}

/* ---- Hijacked connections ---- */

static void hijack_open(void *arg)
{
	struct http_req *req = arg;

	req->opened = !req->r->gone;
	if (!req->opened)
		request_ended(req->r);
	req->hijack.opened(req->opened ? (struct http_hijack *)req : NULL, req->hijack.data);
	state_free(req);
}

WRAP(http_reply_hijack);
void wrap_http_reply_hijack(struct http_req *req, const char *type, const struct http_hijack_cb *cb)
{
	req->hijack = *cb;
	respond(req, 101);
	(void)daemon_after(2 + some_time(), hijack_open, req);
}

static void hijack_drain(void *arg)
{
	struct http_req *req = arg;

	rig.work--;
	rig.progress = rig.sim.now;
	req->full = false;
	if (!req->r->ended)
		req->hijack.drain((struct http_hijack *)req, req->hijack.data);
}

WRAP(http_hijack_write);
int wrap_http_hijack_write(struct http_hijack *h, const void *p, size_t n)
{
	struct http_req *req = (struct http_req *)h;

	if (req->r->ended)
		request_fail(req->r, "output follows the end of the stream");
	if (!req->full && percent(15)) {
		req->full = true;
		rig.work++;
		(void)daemon_after(5 * some_time(), hijack_drain, req);
	}
	if (req->full)
		return -ENOBUFS;
	check_stream_data(req->r, p, n);
	return 0;
}

static void hijack_read(void *arg)
{
	static const char bytes[BODY_MAX];
	struct http_req *req = arg;
	struct http_hijack *h = arg;

	if (req->r->ended || req->r->gone)
		return;
	if (!req->opened || req->paused) {
		(void)daemon_after(some_time(), hijack_read, req);
	} else if (req->input) {
		req->r->input = req->input;
		req->input = 0;
		(void)daemon_after(some_time(), hijack_read, req);
		req->hijack.read(h, bytes, req->r->input, req->hijack.data);
	} else if (req->input_disconnects) {
		http_disconnect(req->r);
	} else {
		req->hijack.eof(h, req->hijack.data);
	}
}

void http_input(struct request *r, size_t bytes, bool disconnect)
{
	r->http->input = bytes;
	r->http->input_disconnects = disconnect;
	(void)daemon_after(some_time(), hijack_read, r->http);
}

STUB(http_hijack_pause, void, (struct http_hijack * h, bool paused),
     ((struct http_req *)h)->paused = paused);
STUB(http_hijack_on_cut, void, (struct http_hijack * h, const void *p, size_t n), 0);
STUB(http_hijack_close, void, (struct http_hijack * h), request_ended(((struct http_req *)h)->r));
