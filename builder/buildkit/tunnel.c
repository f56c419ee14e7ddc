/*
 * Tunneled sessions. See tunnel.h.
 *
 * The session runs on one end of a socket pair, and two threads relay between the other end and the
 * call.
 */
#include "builder/buildkit/tunnel.h"

#include <stdatomic.h>
#include <string.h>
#include <sys/socket.h>

#include "builder/buildkit/session.h"
#include "model/buildkit/session.h"

#define CHUNK (32u << 10) /* bytes in one message to the client */

struct tunnel {
	struct grpc_call *call;
	int fd;
	atomic_bool client_finished;
};

static void *relay_to_client(void *arg)
{
	struct tunnel *t = arg;
	uint8_t chunk[CHUNK];
	ssize_t n;

	while ((n = TEMP_FAILURE_RETRY(read(t->fd, chunk, sizeof chunk))) > 0)
		if (grpc_send(t->call, &bk_bytes_table, &(struct bk_bytes){{chunk, (size_t)n}},
			      NULL) < 0)
			break;
	if (!atomic_load(&t->client_finished))
		grpc_call_cancel(t->call);
	return NULL;
}

static int socket_write(int fd, const struct bytes *data, struct err *e)
{
	for (size_t at = 0; at < data->n;) {
		ssize_t n = TEMP_FAILURE_RETRY(send(fd, data->p + at, data->n - at, MSG_NOSIGNAL));

		if (n < 0)
			return err_sys(e, "cannot relay the session");
		at += (size_t)n;
	}
	return 0;
}

static int relay_from_client(struct tunnel *t, struct err *e)
{
	struct bk_bytes message = {0};
	int rc;

	while ((rc = grpc_receive(t->call, &bk_bytes_table, &message, e)) > 0) {
		rc = socket_write(t->fd, &message.data, e);
		if (message.data.n > 0) /* it may contain a secret */
			explicit_bzero(message.data.p, message.data.n);
		table_done(&bk_bytes_table, &message);
		if (rc < 0)
			break;
	}
	return rc;
}

static int relay(struct tunnel *t, struct err *e)
{
	pthread_t thread;
	int rc = pthread_create(&thread, NULL, relay_to_client, t);

	if (rc != 0)
		return err_code(e, -rc, "cannot start a thread for the session");
	rc = relay_from_client(t, e);
	atomic_store(&t->client_finished, true);
	(void)shutdown(t->fd, SHUT_RDWR);
	(void)pthread_join(thread, NULL);
	return rc;
}

int control_session(struct grpc_call *call, void *arg, struct err *e)
{
	const char *id = grpc_metadata(call, BK_TUNNEL_ID);
	struct session *session;
	int pair[2], rc;

	if (!str_is_set(id))
		return err_set(e, -EINVAL, "a session needs the metadata " BK_TUNNEL_ID);
	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
		return err_sys(e, "cannot create a socket for the session");
	rc = session_open(id, grpc_metadata(call, BK_TUNNEL_SHARED_KEY), pair[0], NULL, &session,
			  e);
	if (rc == 0) {
		rc = relay(&(struct tunnel){.call = call, .fd = pair[1]}, e);
		session_close(session);
	}
	fd_close_at(&pair[1]);
	return rc;
}
