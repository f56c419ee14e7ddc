/*
 * gRPC calls: messages, metadata and cancellation, on both sides.
 *
 * The receiving thread takes all that has arrived in one step, and only that reopens the peer's
 * window. A call therefore buffers at most one message and two windows.
 */
#include <endian.h>
#include <utlist.h>

#include "base/grpc/grpc_impl.h"

#define CALL_BUFFER_MAX (GRPC_PREFIX + LIMIT_GRPC_MESSAGE + LIMIT_GRPC_CALL_WINDOW)
#define TOO_MUCH_HELD "the calls of a gRPC connection hold too much memory; make fewer at once"

struct grpc_call *grpc_call_new(struct grpc_conn *conn, int32_t id)
{
	struct grpc_call *call = xmalloc(sizeof *call);

	*call = (struct grpc_call){.conn = conn,
				   .id = id,
				   .in = BUF_SECRET(LIMIT_GRPC_CALL_WINDOW),
				   .taken = BUF_SECRET(CALL_BUFFER_MAX),
				   .out = BUF_SECRET(CALL_BUFFER_MAX),
				   .code = GRPC_UNKNOWN};
	(void)pthread_cond_init(&call->changed, NULL);
	cancel_init(&call->cancelled);
	DL_PREPEND(conn->calls, call);
	return call;
}

struct grpc_call *grpc_call_find(struct grpc_conn *conn, int32_t id)
{
	struct grpc_call *call;

	DL_SEARCH_SCALAR(conn->calls, call, id, id);
	return call;
}

void grpc_call_destroy(struct grpc_call *call)
{
	struct grpc_conn *conn = call->conn;

	DL_DELETE(conn->calls, call);
	conn->held -= call->metadata_size + call->taken.len;
	if (call->in.len) {
		(void)nghttp2_session_consume_connection(conn->session, call->in.len);
		grpc_conn_wake(conn);
	}
	strs_done(&call->metadata);
	buf_done(&call->in);
	buf_done(&call->taken);
	buf_done(&call->out);
	free(call->message);
	free(call->details);
	cancel_done(&call->cancelled);
	(void)pthread_cond_destroy(&call->changed);
	free(call);
}

static bool has_status(const struct grpc_call *call)
{
	return !call->conn->methods && call->peer_done;
}

void grpc_call_fail(struct grpc_call *call, int code, const char *why)
{
	if (call->failure.code || has_status(call))
		return;
	(void)err_set(&call->failure, code, "%s", why);
	(void)pthread_cond_broadcast(&call->changed);
	if (call->method)
		call->flag_due = call->conn->flags_due = true;
}

void grpc_call_abort(struct grpc_call *call, int code, const char *why)
{
	struct grpc_conn *conn = call->conn;

	grpc_call_fail(call, code, why);
	if (call->stream_closed)
		return;
	call->stream_closed = true;
	(void)nghttp2_submit_rst_stream(conn->session, NGHTTP2_FLAG_NONE, call->id,
					code == -ECANCELED ? NGHTTP2_CANCEL
							   : NGHTTP2_PROTOCOL_ERROR);
	grpc_conn_wake(conn);
}

bool grpc_call_hold(struct grpc_call *call, size_t n)
{
	if (n > LIMIT_GRPC_CONN_HELD - call->conn->held) {
		grpc_call_abort(call, -ENOBUFS, TOO_MUCH_HELD);
		return false;
	}
	call->conn->held += n;
	return true;
}

void grpc_call_cancel(struct grpc_call *call)
{
	(void)pthread_mutex_lock(&call->conn->lock);
	grpc_call_abort(call, -ECANCELED, "the operation was cancelled");
	(void)pthread_mutex_unlock(&call->conn->lock);
}

static int call_failure(const struct grpc_call *call, struct err *e)
{
	return err_set(e, call->failure.code, "%s", call->failure.msg);
}

/* ---- Sending ---- */

void grpc_call_resume(struct grpc_call *call)
{
	(void)nghttp2_session_resume_data(call->conn->session, call->id);
	grpc_conn_wake(call->conn);
}

static int send_locked(struct grpc_call *call, const void *p, size_t n, struct err *e)
{
	uint32_t length = htobe32((uint32_t)n);
	int rc;

	while (call->out.len >= LIMIT_GRPC_SEND_QUEUE && !call->failure.code && !has_status(call))
		(void)pthread_cond_wait(&call->changed, &call->conn->lock);
	if (call->failure.code)
		return call_failure(call, e);
	if (has_status(call) && (rc = grpc_client_status(call, e)) < 0)
		return rc;
	if (has_status(call) || call->send_closed)
		return err_set(e, -EPIPE, "cannot send a gRPC message: the call has ended");
	(void)buf_addc(&call->out, 0);
	(void)buf_add(&call->out, &length, sizeof length);
	(void)buf_add(&call->out, p, n);
	grpc_call_resume(call);
	return 0;
}

static int too_large(struct err *e)
{
	return err_set(e, -EMSGSIZE, "a gRPC message exceeds the limit of %u MiB",
		       LIMIT_GRPC_MESSAGE >> 20);
}

int grpc_send_raw(struct grpc_call *call, const void *p, size_t n, struct err *e)
{
	int rc;

	if (n > LIMIT_GRPC_MESSAGE)
		return too_large(e);
	(void)pthread_mutex_lock(&call->conn->lock);
	rc = send_locked(call, p, n, e);
	(void)pthread_mutex_unlock(&call->conn->lock);
	return rc;
}

int grpc_send(struct grpc_call *call, const struct table *t, const void *message, struct err *e)
{
	auto_buf encoded = BUF_SECRET(LIMIT_GRPC_MESSAGE);

	if (t && tlv_write(t, message, &encoded) < 0)
		return too_large(e);
	return grpc_send_raw(call, encoded.p, encoded.len, e);
}

/* ---- Receiving ---- */

/* Returns 1 and the next message if all of it has been taken, or else 0. */
static int message_next(struct grpc_call *call, const uint8_t **ret, size_t *ret_n, struct err *e)
{
	size_t have = call->taken.len - call->taken_at;
	const uint8_t *p;
	uint32_t length;

	if (have < GRPC_PREFIX)
		return 0;
	p = (const uint8_t *)call->taken.p + call->taken_at;
	memcpy(&length, p + 1, sizeof length);
	length = be32toh(length);
	if (p[0] != 0)
		return err_set(e, -EBADMSG, "compressed gRPC messages are not supported");
	if (length > LIMIT_GRPC_MESSAGE)
		return too_large(e);
	if (have - GRPC_PREFIX < length)
		return 0;
	*ret = p + GRPC_PREFIX;
	*ret_n = length;
	call->taken_at += GRPC_PREFIX + length;
	return 1;
}

static int input_take(struct grpc_call *call, struct err *e)
{
	struct grpc_conn *conn = call->conn;

	conn->held -= call->taken_at;
	buf_shift(&call->taken, call->taken_at);
	call->taken_at = 0;
	if (!grpc_call_hold(call, call->in.len))
		return err_set(e, -ENOBUFS, TOO_MUCH_HELD);
	(void)buf_join(&call->taken, &call->in);
	(void)nghttp2_session_consume(conn->session, call->id, call->in.len);
	buf_reset(&call->in);
	if (nghttp2_session_want_write(conn->session))
		grpc_conn_wake(conn);
	return 0;
}

static int input_end(const struct grpc_call *call, struct err *e)
{
	int rc = has_status(call) ? grpc_client_status(call, e) : 0;

	if (rc == 0 && call->taken_at < call->taken.len)
		return err_set(e, -EBADMSG, "the gRPC call ended in the middle of a message");
	return rc;
}

static int receive_locked(struct grpc_call *call, const uint8_t **ret, size_t *ret_n, struct err *e)
{
	for (;;) {
		int rc;

		if (call->failure.code)
			return call_failure(call, e);
		rc = message_next(call, ret, ret_n, e);
		if (rc != 0)
			return rc;
		if (call->in.len > 0)
			rc = input_take(call, e);
		else if (call->peer_done)
			return input_end(call, e);
		else
			(void)pthread_cond_wait(&call->changed, &call->conn->lock);
		if (rc < 0)
			return rc;
	}
}

int grpc_receive_raw(struct grpc_call *call, const uint8_t **ret, size_t *ret_n, struct err *e)
{
	int rc;

	(void)pthread_mutex_lock(&call->conn->lock);
	rc = receive_locked(call, ret, ret_n, e);
	(void)pthread_mutex_unlock(&call->conn->lock);
	return rc;
}

int grpc_receive(struct grpc_call *call, const struct table *t, void *ret, struct err *e)
{
	const uint8_t *p = NULL;
	size_t n = 0;
	int rc = grpc_receive_raw(call, &p, &n, e);

	if (rc <= 0 || !t)
		return rc;
	if (tlv_read(t, p, n, ret, NULL) < 0)
		return err_set(e, -EBADMSG, "a gRPC message is not a valid %s", t->name);
	return 1;
}

/* ---- Metadata ---- */

const char *grpc_call_header(const struct grpc_call *call, const char *key)
{
	for (size_t i = 0; i < call->metadata.n; i += 2)
		if (strcmp(call->metadata.v[i], key) == 0)
			return call->metadata.v[i + 1];
	return NULL;
}

const char *grpc_metadata(struct grpc_call *call, const char *key)
{
	const char *value;

	(void)pthread_mutex_lock(&call->conn->lock);
	value = grpc_call_header(call, key);
	(void)pthread_mutex_unlock(&call->conn->lock);
	return value;
}

void grpc_metadata_all(struct grpc_call *call, const char *key, struct strs *ret)
{
	(void)pthread_mutex_lock(&call->conn->lock);
	for (size_t i = 0; i < call->metadata.n; i += 2)
		if (strcmp(call->metadata.v[i], key) == 0)
			strs_add(ret, call->metadata.v[i + 1]);
	(void)pthread_mutex_unlock(&call->conn->lock);
}
