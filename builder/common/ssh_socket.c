/*
 * Forwarding an SSH agent. See ssh_socket.h.
 *
 * One thread accepts connections. The client's streams can only block, so each connection has a
 * thread for each direction.
 */
#include "builder/common/ssh_socket.h"

#include <fcntl.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "base/id.h"
#include "base/limits/build/source.h"

#define RELAY_BYTES (16u << 10)
#define ACCEPT_RETRY_MS 100 /* after accept() has failed for lack of descriptors or memory */

struct ssh_conn {
	struct ssh_socket *socket;
	int fd;
	struct cancel cancel;
	struct build_stream *stream;
	pthread_t thread;
	atomic_bool ended;
};

struct ssh_socket {
	const struct build_client *client;
	char *id, *path;
	int listener;
	struct cancel closing;
	pthread_t thread;
	struct ssh_conn *conns[LIMIT_SSH_AGENT_CONNECTIONS]; /* owned by `thread` */
};

/* Wakes both threads of a connection, and makes them end. */
static void conn_abort(struct ssh_conn *c)
{
	(void)shutdown(c->fd, SHUT_RDWR);
	cancel_signal(&c->cancel);
}

static void *conn_relay_responses(void *arg)
{
	struct ssh_conn *c = arg;
	struct err e = ERR_INIT;
	char data[RELAY_BYTES];
	ssize_t n;

	while ((n = c->stream->read(c->stream, data, sizeof data, &e)) > 0)
		if (send(c->fd, data, (size_t)n, MSG_NOSIGNAL) != n)
			break;
	conn_abort(c);
	return NULL;
}

static void conn_relay_requests(struct ssh_conn *c)
{
	struct err e = ERR_INIT;
	char data[RELAY_BYTES];
	ssize_t n;

	do
		n = read(c->fd, data, sizeof data);
	while (n < 0 ? errno == EINTR
		     : n > 0 && c->stream->write(c->stream, data, (size_t)n, &e) == 0);
	explicit_bzero(data, sizeof data); /* ssh-add sends private keys */
}

/*
 * A peer that has only shut down its output still expects the responses. This waits until it closes
 * the connection, or until conn_abort() is called, as it is after the last response.
 */
static void conn_drain(struct ssh_conn *c)
{
	struct pollfd hangup = {.fd = c->fd};

	c->stream->close_write(c->stream);
	while (poll(&hangup, 1, -1) < 0 && errno == EINTR)
		;
}

static void *conn_run(void *arg)
{
	struct ssh_conn *c = arg;
	const struct build_client *client = c->socket->client;
	struct err e = ERR_INIT;
	pthread_t responses;

	if (client->ops->ssh_open(client, c->socket->id, &c->cancel, &c->stream, &e) == 0) {
		if (pthread_create(&responses, NULL, conn_relay_responses, c) == 0) {
			conn_relay_requests(c);
			conn_drain(c);
			conn_abort(c);
			pthread_join(responses, NULL);
		}
		c->stream->free(c->stream);
	}
	conn_abort(c);
	c->ended = true;
	return NULL;
}

static void conn_free(struct ssh_conn *c)
{
	cancel_done(&c->cancel);
	close(c->fd);
	free(c);
}

static void conn_stop(struct ssh_conn **slot)
{
	conn_abort(*slot);
	pthread_join((*slot)->thread, NULL);
	conn_free(TAKE_PTR(*slot));
}

/* Takes ownership of `fd`. A connection beyond the limit is closed. */
static void conn_start(struct ssh_socket *s, int fd)
{
	struct ssh_conn *c = xcalloc(1, sizeof *c), **slot = NULL;

	c->socket = s;
	c->fd = fd;
	cancel_init(&c->cancel);
	for (size_t i = 0; i < ARRAY_LEN(s->conns); i++) {
		if (s->conns[i] && s->conns[i]->ended)
			conn_stop(&s->conns[i]);
		if (!s->conns[i])
			slot = &s->conns[i];
	}
	if (slot && pthread_create(&c->thread, NULL, conn_run, c) == 0)
		*slot = c;
	else
		conn_free(c);
}

static void *listener_run(void *arg)
{
	struct ssh_socket *s = arg;

	while (!cancel_is_signaled(&s->closing)) {
		int fd = accept4(s->listener, NULL, NULL, SOCK_CLOEXEC);

		if (fd >= 0)
			conn_start(s, fd);
		else
			(void)cancel_wait(&s->closing, ACCEPT_RETRY_MS, NULL);
	}
	for (size_t i = 0; i < ARRAY_LEN(s->conns); i++)
		if (s->conns[i])
			conn_stop(&s->conns[i]);
	return NULL;
}

/* Binds through /proc, because the directory's path may not fit in a socket address. */
static int listener_bind(struct ssh_socket *s, const char *run_dir, uid_t uid, gid_t gid,
			 mode_t mode)
{
	auto_close int dir = open(run_dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	struct sockaddr_un address = {.sun_family = AF_UNIX};

	if (dir < 0)
		return -errno;
	(void)snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d%s", dir,
		       strrchr(s->path, '/'));
	s->listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (s->listener < 0 || bind(s->listener, (struct sockaddr *)&address, sizeof address) < 0 ||
	    chown(s->path, uid, gid) < 0 || chmod(s->path, mode) < 0 ||
	    listen(s->listener, LIMIT_SSH_AGENT_CONNECTIONS) < 0)
		return -errno;
	return 0;
}

static void ssh_socket_free(struct ssh_socket *s)
{
	(void)unlink(s->path);
	fd_close_at(&s->listener);
	cancel_done(&s->closing);
	free(s->id);
	free(s->path);
	free(s);
}

int ssh_socket_open(const struct build_job *job, const char *id, uid_t uid, gid_t gid, mode_t mode,
		    struct ssh_socket **ret, struct err *e)
{
	const struct build_client *client = job->client;
	struct ssh_socket *s;
	int rc;

	if (!client->ops->ssh_check || !client->ops->ssh_open)
		return err_set(e, -ENOENT, "the client offers no SSH agent %s", id);
	rc = client->ops->ssh_check(client, id, job->cancel, e);
	if (rc < 0)
		return rc;
	s = xcalloc(1, sizeof *s);
	s->client = client;
	s->id = xstrdup(id);
	s->path = xasprintf("%s/ssh-%016llx", job->host->run_dir, (unsigned long long)random_u64());
	s->listener = -1;
	cancel_init(&s->closing);
	rc = listener_bind(s, job->host->run_dir, uid, gid, mode);
	if (rc == 0)
		rc = -pthread_create(&s->thread, NULL, listener_run, s);
	if (rc < 0) {
		ssh_socket_free(s);
		return err_code(e, rc, "cannot create a socket for SSH agent %s", id);
	}
	*ret = s;
	return 0;
}

const char *ssh_socket_path(const struct ssh_socket *s)
{
	return s->path;
}

void ssh_socket_close(struct ssh_socket *s)
{
	if (!s)
		return;
	cancel_signal(&s->closing);
	(void)shutdown(s->listener, SHUT_RDWR); /* wakes accept() */
	pthread_join(s->thread, NULL);
	ssh_socket_free(s);
}
