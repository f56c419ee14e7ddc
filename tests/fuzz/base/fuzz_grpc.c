/*
 * Fuzzes a gRPC connection with the bytes that its peer sends.
 *
 * The first byte selects the server or the client. The rest follows a valid HTTP/2 preface, and
 * then the peer disconnects. Every call must end, and the connection must close.
 *
 * Input: gRPC calls and responses of a BuildKit client
 * Runs in: `shoald`, as root
 * Covers: base/grpc/grpc_session.c:on_begin_headers,on_header,on_data,on_frame_received
 * Covers: base/grpc/grpc_session.c:on_stream_closed
 * Covers: base/grpc/grpc_call.c:message_next,input_*,receive_locked,grpc_call_header,grpc_metadata
 * Covers: base/grpc/grpc_client.c:message_decode,code_to_errno,grpc_client_status
 * Covers: base/grpc/grpc_server.c:grpc_server_dispatch
 */
#include <assert.h>
#include <string.h>
#include <sys/socket.h>

#include "base/grpc/grpc.h"

#define MAGIC "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
#define SETTINGS "\0\0\0\4\0\0\0\0\0"
#define INPUT_MAX (64u << 10) /* fits in the socket's buffer */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int echo(struct grpc_call *call, void *arg, struct err *e)
{
	const uint8_t *p;
	size_t n;
	int rc;

	(void)arg;
	(void)grpc_metadata(call, "key");
	while ((rc = grpc_receive_raw(call, &p, &n, e)) > 0)
		if ((rc = grpc_send_raw(call, p, n, e)) < 0)
			break;
	return rc;
}

static void send_all(int fd, const void *p, size_t n)
{
	(void)send(fd, p, n, MSG_NOSIGNAL);
}

static void run_server(int fd, int peer, const uint8_t *data, size_t size)
{
	static const struct grpc_method methods[] = {{"/", echo}, {0}};
	struct grpc_conn *conn;
	char sink[4096];
	int rc = grpc_serve(fd, NULL, methods, NULL, &conn, NULL);

	assert(rc == 0);
	send_all(peer, MAGIC SETTINGS, sizeof MAGIC SETTINGS - 1);
	send_all(peer, data, size);
	/* Waiting for a first response gives the handlers a chance to run. */
	(void)recv(peer, sink, sizeof sink, 0);
	(void)shutdown(peer, SHUT_WR);
	while (recv(peer, sink, sizeof sink, 0) > 0)
		;
	grpc_conn_free(conn);
}

static void run_client(int fd, int peer, const uint8_t *data, size_t size)
{
	auto_buf seen = BUF_INIT(INPUT_MAX);
	struct grpc_conn *conn;
	struct grpc_call *call;
	struct err e = ERR_INIT;
	char chunk[4096];
	int rc = grpc_connect(fd, NULL, &conn, NULL);

	assert(rc == 0);
	rc = grpc_call_start(conn, "/", NULL, NULL, &call, NULL);
	assert(rc == 0);
	(void)grpc_send_raw(call, "request", strlen("request"), NULL);
	/* A response is valid only once the request has opened stream 1. */
	while (!memmem(buf_text(&seen), seen.len, "request", strlen("request"))) {
		ssize_t n = TEMP_FAILURE_RETRY(recv(peer, chunk, sizeof chunk, 0));

		assert(n > 0);
		(void)buf_add(&seen, chunk, (size_t)n);
	}
	send_all(peer, SETTINGS, sizeof SETTINGS - 1);
	send_all(peer, data, size);
	(void)shutdown(peer, SHUT_WR);
	rc = grpc_call_finish(call, &e);
	assert(rc == 0 || e.code == rc);
	free(grpc_status_message(call));
	grpc_call_free(call);
	grpc_conn_free(conn);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	int fds[2];

	if (size < 1 || size > INPUT_MAX ||
	    socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) < 0)
		return 0;
	(data[0] & 1 ? run_client : run_server)(fds[0], fds[1], data + 1, size - 1);
	close(fds[1]);
	return 0;
}
