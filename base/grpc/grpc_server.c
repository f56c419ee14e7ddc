/*
 * The server side of gRPC calls: handlers and their status.
 *
 * It follows "Responses" in gRPC's PROTOCOL-HTTP2.md.
 */
#include <stdatomic.h>
#include <stdio.h>

#include "base/grpc/grpc_impl.h"
#include "base/text/base64.h"

static atomic_uint all_handlers;

static char *message_encode(const char *text)
{
	auto_buf encoded = BUF_INIT(3 * (size_t)ERR_MSG_MAX);

	for (const unsigned char *p = (const unsigned char *)text; *p; p++) {
		bool outer_space = *p == ' ' && (encoded.len == 0 || !p[1]);

		if (*p < ' ' || *p > '~' || *p == '%' || outer_space)
			(void)buf_addf(&encoded, "%%%02X", *p);
		else
			(void)buf_addc(&encoded, (char)*p);
	}
	return buf_take(&encoded);
}

/* Queues the status, either as trailers or as the whole response. */
static int status_submit(struct grpc_call *call, bool whole)
{
	nghttp2_session *session = call->conn->session;
	nghttp2_nv headers[5];
	char code[16];
	size_t n = 0;

	(void)snprintf(code, sizeof code, "%d", (int)call->code);
	if (whole) {
		headers[n++] = grpc_header(":status", "200");
		headers[n++] = grpc_header("content-type", GRPC_CONTENT_TYPE);
	}
	headers[n++] = grpc_header("grpc-status", code);
	if (call->code != GRPC_OK)
		headers[n++] = grpc_header("grpc-message", call->message);
	if (call->code != GRPC_OK && call->details)
		headers[n++] = grpc_header("grpc-status-details-bin", call->details);
	return whole ? nghttp2_submit_response(session, call->id, headers, n, NULL)
		     : nghttp2_submit_trailer(session, call->id, headers, n);
}

int grpc_server_trailers(struct grpc_call *call)
{
	call->end_queued = true;
	(void)pthread_cond_broadcast(&call->changed);
	return status_submit(call, false);
}

static void *handler_run(void *arg)
{
	struct grpc_call *call = arg;
	struct grpc_conn *conn = call->conn;
	struct err e = ERR_INIT;
	int rc = call->method->handle(call, conn->arg, &e);

	(void)pthread_mutex_lock(&conn->lock);
	if (rc < 0)
		call->message = message_encode(e.msg[0] ? e.msg : strerror(-rc));
	else
		call->code = GRPC_OK;
	call->send_closed = true;
	grpc_call_resume(call);
	while (call->flag_busy || !(call->end_queued || call->failure.code))
		(void)pthread_cond_wait(&call->changed, &conn->lock);
	grpc_call_destroy(call);
	conn->n_handlers--;
	all_handlers--;
	(void)pthread_cond_signal(&conn->handler_ended);
	(void)pthread_mutex_unlock(&conn->lock);
	return NULL;
}

/* Starts the call's thread. On failure, it sets the call's code. */
static int handler_start(struct grpc_call *call, struct err *e)
{
	struct grpc_conn *conn = call->conn;
	const char *path = str_or_empty(grpc_call_header(call, ":path"));
	const struct grpc_method *method = conn->methods;
	pthread_t thread;
	int rc;

	while (method->path && strcmp(method->path, path) != 0)
		method++;
	if (!method->path) {
		call->code = GRPC_UNIMPLEMENTED;
		return err_set(e, -ENOSYS, "unknown method %s", path);
	}
	call->method = method;
	/* The stream limit is not enough, because a handler can outlive its stream. */
	if (++all_handlers > LIMIT_GRPC_HANDLERS || conn->n_handlers == LIMIT_GRPC_CALLS)
		rc = err_set(e, -EAGAIN,
			     "too many gRPC calls are in progress (limit %d for each connection, "
			     "%d in total)",
			     LIMIT_GRPC_CALLS, LIMIT_GRPC_HANDLERS);
	else if ((rc = -pthread_create(&thread, NULL, handler_run, call)) < 0)
		rc = err_code(e, rc, "cannot create a thread for a gRPC call");
	if (rc < 0) {
		all_handlers--;
		call->code = GRPC_RESOURCE_EXHAUSTED;
		return rc;
	}
	(void)pthread_detach(thread);
	conn->n_handlers++;
	return 0;
}

void grpc_server_dispatch(struct grpc_call *call)
{
	const nghttp2_nv headers[] = {grpc_header(":status", "200"),
				      grpc_header("content-type", GRPC_CONTENT_TYPE)};
	struct err e = ERR_INIT;

	if (call->failure.code) {
		grpc_call_destroy(call);
	} else if (handler_start(call, &e) < 0) {
		call->message = message_encode(e.msg);
		(void)status_submit(call, true);
		grpc_call_destroy(call);
	} else if (nghttp2_submit_response(call->conn->session, call->id, headers,
					   ARRAY_LEN(headers), &grpc_data_provider) < 0) {
		grpc_call_abort(call, -ECONNRESET, "cannot start the response to a gRPC call");
	}
}

struct cancel *grpc_call_cancelled(struct grpc_call *call)
{
	return &call->cancelled;
}

void grpc_fail_with(struct grpc_call *call, enum grpc_code code, const struct buf *details)
{
	call->code = code;
	free(TAKE_PTR(call->details));
	if (details && details->len <= LIMIT_GRPC_DETAILS / 4 * 3)
		call->details = base64_encode(details->p, details->len);
}
