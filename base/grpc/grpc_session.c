/*
 * The nghttp2 session of a gRPC connection, which maps HTTP/2 frames to calls (RFC 9113).
 *
 * The callbacks run on the I/O thread, with the connection's lock held. They find calls by stream
 * ID, because a call may be freed before its stream closes. Message bytes never enter nghttp2's own
 * buffers, which are not wiped.
 */
#include "base/grpc/grpc_impl.h"

#define FRAME_HEADER 9
#define FRAME_PAYLOAD 16384 /* the default maximum, which is not raised */

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *arg)
{
	struct grpc_conn *conn = arg;

	(void)session;
	if (conn->methods && frame->hd.type == NGHTTP2_HEADERS &&
	    frame->headers.cat == NGHTTP2_HCAT_REQUEST)
		(void)grpc_call_new(conn, frame->hd.stream_id);
	return 0;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
		     size_t name_n, const uint8_t *value, size_t value_n, uint8_t flags, void *arg)
{
	struct grpc_call *call = grpc_call_find(arg, frame->hd.stream_id);
	size_t size = name_n + value_n + GRPC_HEADER_OVERHEAD;

	(void)session;
	(void)flags;
	if (!call || call->failure.code)
		return 0;
	if (call->metadata_size + size > LIMIT_GRPC_METADATA) {
		grpc_call_abort(call, -EMSGSIZE, "the metadata of a gRPC call is too large");
	} else if (memchr(name, '\0', name_n) || memchr(value, '\0', value_n)) {
		grpc_call_abort(call, -EBADMSG, "the metadata of a gRPC call contains a NUL byte");
	} else if (grpc_call_hold(call, size)) {
		call->metadata_size += size;
		strs_add(&call->metadata, (const char *)name);
		strs_add(&call->metadata, (const char *)value);
	}
	return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *p, size_t n,
		   void *arg)
{
	struct grpc_call *call = grpc_call_find(arg, id);

	(void)flags;
	if (call && !call->failure.code && buf_add(&call->in, p, n) < 0)
		grpc_call_abort(call, -EMSGSIZE, "the gRPC peer ignored flow control");
	if (!call || call->failure.code)
		(void)nghttp2_session_consume_connection(session, n);
	return 0;
}

static int on_frame_received(nghttp2_session *session, const nghttp2_frame *frame, void *arg)
{
	struct grpc_conn *conn = arg;
	struct grpc_call *call;

	(void)session;
	if (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA)
		return 0;
	call = grpc_call_find(conn, frame->hd.stream_id);
	if (!call)
		return 0;
	if (frame->hd.flags & NGHTTP2_FLAG_END_STREAM)
		call->peer_done = true;
	(void)pthread_cond_broadcast(&call->changed);
	if (conn->methods && !call->method)
		grpc_server_dispatch(call);
	return 0;
}

/* Once the status is sent, tells a client that is still sending to stop (section 8.1). */
static int on_frame_sent(nghttp2_session *session, const nghttp2_frame *frame, void *arg)
{
	struct grpc_conn *conn = arg;
	int32_t id = frame->hd.stream_id;

	if (conn->methods && frame->hd.type == NGHTTP2_HEADERS &&
	    (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) &&
	    nghttp2_session_get_stream_remote_close(session, id) == 0)
		(void)nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, id, NGHTTP2_NO_ERROR);
	return 0;
}

static int on_frame_not_sent(nghttp2_session *session, const nghttp2_frame *frame, int why,
			     void *arg)
{
	struct grpc_call *call = grpc_call_find(arg, frame->hd.stream_id);

	(void)session;
	if (call && frame->hd.type == NGHTTP2_HEADERS)
		grpc_call_fail(call, -ECONNRESET, nghttp2_strerror(why));
	return 0;
}

static int on_stream_closed(nghttp2_session *session, int32_t id, uint32_t code, void *arg)
{
	struct grpc_conn *conn = arg;
	struct grpc_call *call = grpc_call_find(conn, id);
	auto_free char *why = NULL;

	(void)session;
	if (!call)
		return 0;
	call->stream_closed = true;
	if (conn->methods && !call->method) {
		grpc_call_destroy(call);
	} else if (code == NGHTTP2_CANCEL) {
		grpc_call_fail(call, -ECANCELED, "the peer cancelled the gRPC call");
	} else {
		why = xasprintf("the gRPC call was reset (%s)", nghttp2_http2_strerror(code));
		grpc_call_fail(call, -ECONNRESET, why);
	}
	return 0;
}

static ssize_t on_send(nghttp2_session *session, const uint8_t *p, size_t n, int flags, void *arg)
{
	struct grpc_conn *conn = arg;

	(void)session;
	(void)flags;
	if (conn->wire.len >= LIMIT_GRPC_SEND_QUEUE)
		return NGHTTP2_ERR_WOULDBLOCK;
	n = MIN_OF(n, LIMIT_GRPC_SEND_QUEUE);
	(void)buf_add(&conn->wire, p, n);
	return (ssize_t)n;
}

/* Decides the length of a stream's next DATA frame. on_send_data() then copies it. */
static ssize_t on_data_wanted(nghttp2_session *session, int32_t id, uint8_t *p, size_t max,
			      uint32_t *flags, nghttp2_data_source *source, void *arg)
{
	struct grpc_conn *conn = arg;
	struct grpc_call *call = grpc_call_find(conn, id);
	size_t left;

	(void)session;
	(void)p;
	(void)source;
	if (!call || call->failure.code)
		return NGHTTP2_ERR_DEFERRED;
	left = call->out.len - call->out_at;
	if (left > 0) {
		*flags |= NGHTTP2_DATA_FLAG_NO_COPY;
		if (left <= max && call->send_closed && !conn->methods)
			*flags |= NGHTTP2_DATA_FLAG_EOF;
		return (ssize_t)MIN_OF(left, max);
	}
	if (!call->send_closed)
		return NGHTTP2_ERR_DEFERRED;
	*flags |= NGHTTP2_DATA_FLAG_EOF;
	if (!conn->methods)
		return 0;
	*flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
	return grpc_server_trailers(call) < 0 ? NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE : 0;
}

const nghttp2_data_provider grpc_data_provider = {.read_callback = on_data_wanted};

static int on_send_data(nghttp2_session *session, nghttp2_frame *frame, const uint8_t *header,
			size_t n, nghttp2_data_source *source, void *arg)
{
	struct grpc_conn *conn = arg;
	struct grpc_call *call = grpc_call_find(conn, frame->hd.stream_id);

	(void)session;
	(void)source;
	if (!call)
		return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
	if (conn->wire.len >= LIMIT_GRPC_SEND_QUEUE)
		return NGHTTP2_ERR_WOULDBLOCK;
	(void)buf_add(&conn->wire, header, FRAME_HEADER);
	(void)buf_add(&conn->wire, call->out.p + call->out_at, n);
	call->out_at += n;
	if (call->out_at >= call->out.len - call->out_at) {
		buf_shift(&call->out, call->out_at);
		call->out_at = 0;
		(void)pthread_cond_broadcast(&call->changed);
	}
	return 0;
}

static int session_create(struct grpc_conn *conn, nghttp2_session_callbacks *on,
			  nghttp2_option *option)
{
	nghttp2_session_callbacks_set_on_begin_headers_callback(on, on_begin_headers);
	nghttp2_session_callbacks_set_on_header_callback(on, on_header);
	nghttp2_session_callbacks_set_on_data_chunk_recv_callback(on, on_data);
	nghttp2_session_callbacks_set_on_frame_recv_callback(on, on_frame_received);
	nghttp2_session_callbacks_set_on_frame_send_callback(on, on_frame_sent);
	nghttp2_session_callbacks_set_on_frame_not_send_callback(on, on_frame_not_sent);
	nghttp2_session_callbacks_set_on_stream_close_callback(on, on_stream_closed);
	nghttp2_session_callbacks_set_send_callback(on, on_send);
	nghttp2_session_callbacks_set_send_data_callback(on, on_send_data);
	nghttp2_option_set_no_auto_window_update(option, 1);
	/* Go's gRPC sends headers that HTTP forbids, such as an empty :authority. */
	nghttp2_option_set_no_http_messaging(option, 1);
	nghttp2_option_set_no_closed_streams(option, 1);
	nghttp2_option_set_max_send_header_block_length(option, 2 * LIMIT_GRPC_METADATA);
	nghttp2_option_set_max_continuations(option, LIMIT_GRPC_METADATA / FRAME_PAYLOAD);
	if (conn->methods)
		return nghttp2_session_server_new2(&conn->session, on, conn, option);
	return nghttp2_session_client_new2(&conn->session, on, conn, option);
}

int grpc_session_start(struct grpc_conn *conn, struct err *e)
{
	const nghttp2_settings_entry settings[] = {
		{NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
		{NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, LIMIT_GRPC_CALLS},
		{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, LIMIT_GRPC_CALL_WINDOW},
	};
	nghttp2_session_callbacks *on = NULL;
	nghttp2_option *option = NULL;
	int rc = nghttp2_session_callbacks_new(&on);

	if (rc == 0)
		rc = nghttp2_option_new(&option);
	if (rc == 0)
		rc = session_create(conn, on, option);
	nghttp2_option_del(option);
	nghttp2_session_callbacks_del(on);
	if (rc == 0)
		rc = nghttp2_submit_settings(conn->session, NGHTTP2_FLAG_NONE, settings,
					     ARRAY_LEN(settings));
	if (rc == 0)
		rc = nghttp2_session_set_local_window_size(conn->session, NGHTTP2_FLAG_NONE, 0,
							   LIMIT_GRPC_CONN_WINDOW);
	if (rc < 0)
		return err_set(e, -ENOMEM, "cannot start HTTP/2: %s", nghttp2_strerror(rc));
	return 0;
}
