/*
 * A gRPC connection and its I/O thread.
 *
 * The thread moves bytes between the socket and the nghttp2 session. It always reads, because flow
 * control already limits what the peer may send.
 */
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include "base/grpc/grpc_impl.h"

#define READ_SIZE (64u << 10)

void grpc_conn_wake(struct grpc_conn *conn)
{
	if (conn->polling)
		(void)eventfd_write(conn->wake_fd, 1);
	conn->polling = false;
}

static void conn_end(struct grpc_conn *conn, const char *why)
{
	if (!conn->ended.code)
		(void)err_set(&conn->ended, -ECONNRESET, "the gRPC connection closed: %s", why);
}

static void conn_feed(struct grpc_conn *conn, const void *p, size_t n)
{
	ssize_t rc = nghttp2_session_mem_recv(conn->session, p, n);

	if (rc < 0)
		conn_end(conn, nghttp2_strerror((int)rc));
}

static void conn_read(struct grpc_conn *conn)
{
	uint8_t chunk[READ_SIZE];
	ssize_t n = recv(conn->fd, chunk, sizeof chunk, MSG_DONTWAIT);

	if (n > 0) {
		conn_feed(conn, chunk, (size_t)n);
		explicit_bzero(chunk, (size_t)n);
	} else if (n == 0) {
		conn_end(conn, "the peer disconnected");
	} else if (errno != EAGAIN && errno != EINTR) {
		conn_end(conn, strerror(errno));
	}
}

/* Writes one batch of frames. Returns true if there may be more to write. */
static bool conn_write(struct grpc_conn *conn)
{
	ssize_t n;
	int rc;

	if (conn->wire.len == 0 && (rc = nghttp2_session_send(conn->session)) < 0)
		conn_end(conn, nghttp2_strerror(rc));
	if (conn->wire.len == 0)
		return false;
	n = send(conn->fd, conn->wire.p + conn->wire_at, conn->wire.len - conn->wire_at,
		 MSG_DONTWAIT | MSG_NOSIGNAL);
	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		return true;
	/* After a failure, the peer's last frames can still be read, and the end follows them. */
	if (n >= 0)
		conn->wire_at += (size_t)n;
	else
		(void)shutdown(conn->fd, SHUT_RD);
	if (n < 0 || conn->wire_at == conn->wire.len) {
		buf_reset(&conn->wire);
		conn->wire_at = 0;
	}
	return conn->wire.len > 0 || nghttp2_session_want_write(conn->session);
}

/* Sets the flags of the server calls that have failed. This releases the lock for each. */
static void conn_set_flags(struct grpc_conn *conn)
{
	while (conn->flags_due) {
		conn->flags_due = false;
		for (struct grpc_call *call = conn->calls; call; call = call->next) {
			if (!call->flag_due)
				continue;
			call->flag_due = false;
			call->flag_busy = true;
			(void)pthread_mutex_unlock(&conn->lock);
			cancel_signal(&call->cancelled);
			(void)pthread_mutex_lock(&conn->lock);
			call->flag_busy = false;
			(void)pthread_cond_broadcast(&call->changed);
		}
	}
}

static void conn_step(struct grpc_conn *conn)
{
	struct pollfd fds[] = {{conn->fd, POLLIN, 0}, {conn->wake_fd, POLLIN, 0}};
	eventfd_t count;

	conn_set_flags(conn);
	if (conn_write(conn))
		fds[0].events |= POLLOUT;
	if (!nghttp2_session_want_read(conn->session) && !(fds[0].events & POLLOUT))
		conn_end(conn, "the peer ended the HTTP/2 session or violated the protocol");
	if (conn->ended.code || conn->flags_due)
		return;
	conn->polling = true;
	(void)pthread_mutex_unlock(&conn->lock);
	(void)poll(fds, ARRAY_LEN(fds), -1);
	if (fds[1].revents)
		(void)eventfd_read(conn->wake_fd, &count);
	(void)pthread_mutex_lock(&conn->lock);
	conn->polling = false;
	if (fds[0].revents & ~POLLOUT)
		conn_read(conn);
}

static void *conn_run(void *arg)
{
	struct grpc_conn *conn = arg;

	(void)pthread_mutex_lock(&conn->lock);
	if (conn->early.len)
		conn_feed(conn, conn->early.p, conn->early.len);
	buf_done(&conn->early);
	while (!conn->ended.code)
		conn_step(conn);
	(void)shutdown(conn->fd, SHUT_RDWR);
	for (struct grpc_call *call = conn->calls; call; call = call->next)
		grpc_call_fail(call, conn->ended.code, conn->ended.msg);
	conn_set_flags(conn);
	(void)pthread_mutex_unlock(&conn->lock);
	cancel_signal(&conn->closed);
	return NULL;
}

static void conn_destroy(struct grpc_conn *conn)
{
	/* What remains are server calls whose headers never became complete. */
	while (conn->calls)
		grpc_call_destroy(conn->calls);
	nghttp2_session_del(conn->session);
	buf_done(&conn->early);
	buf_done(&conn->wire);
	fd_close_at(&conn->fd);
	fd_close_at(&conn->wake_fd);
	cancel_done(&conn->closed);
	(void)pthread_cond_destroy(&conn->handler_ended);
	(void)pthread_mutex_destroy(&conn->lock);
	free(conn);
}

static int conn_launch(struct grpc_conn *conn, struct err *e)
{
	int rc;

	conn->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (conn->wake_fd < 0)
		return err_sys(e, "cannot create an eventfd for a gRPC connection");
	rc = grpc_session_start(conn, e);
	if (rc < 0)
		return rc;
	rc = -pthread_create(&conn->thread, NULL, conn_run, conn);
	return rc < 0 ? err_code(e, rc, "cannot create a thread for a gRPC connection") : 0;
}

int grpc_serve(int fd, const struct buf *early, const struct grpc_method *methods, void *arg,
	       struct grpc_conn **ret, struct err *e)
{
	struct grpc_conn *conn = xmalloc(sizeof *conn);
	int rc;

	*conn = (struct grpc_conn){.fd = fd,
				   .methods = methods,
				   .arg = arg,
				   .early = BUF_SECRET(early ? early->len : 0),
				   .wire = BUF_SECRET(2 * LIMIT_GRPC_SEND_QUEUE)};
	if (early)
		(void)buf_join(&conn->early, early);
	cancel_init(&conn->closed);
	(void)pthread_mutex_init(&conn->lock, NULL);
	(void)pthread_cond_init(&conn->handler_ended, NULL);
	/* A handler may start before this returns, and use the caller's pointer. */
	*ret = conn;
	rc = conn_launch(conn, e);
	if (rc < 0)
		conn_destroy(TAKE_PTR(*ret));
	return rc;
}

int grpc_connect(int fd, const struct buf *early, struct grpc_conn **ret, struct err *e)
{
	return grpc_serve(fd, early, NULL, NULL, ret, e);
}

struct cancel *grpc_conn_closed(struct grpc_conn *conn)
{
	return &conn->closed;
}

void grpc_conn_shutdown(struct grpc_conn *conn)
{
	(void)pthread_mutex_lock(&conn->lock);
	conn_end(conn, "it was shut down");
	grpc_conn_wake(conn);
	(void)pthread_mutex_unlock(&conn->lock);
}

void grpc_conn_free(struct grpc_conn *conn)
{
	if (!conn)
		return;
	grpc_conn_shutdown(conn);
	(void)pthread_join(conn->thread, NULL);
	(void)pthread_mutex_lock(&conn->lock);
	while (conn->n_handlers > 0)
		(void)pthread_cond_wait(&conn->handler_ended, &conn->lock);
	(void)pthread_mutex_unlock(&conn->lock);
	conn_destroy(conn);
}
