/*
 * HTTP and TCP probes.
 *
 * A probe connects to 127.0.0.1 in the container's network namespace. Only the thread pool may
 * enter that namespace, which costs more than the request. So the socket is created once, and is
 * reset for each attempt by connecting it to AF_UNSPEC; see connect(2).
 */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <string.h>

#include "agent/container/health/probe.h"
#include "model/host/probe_response.h"
#include "net/kernel/dial.h"

struct socket_probe {
	struct probe *probe; /* NULL once cancelled */
	struct engine *engine;
	struct job job;
	pid_t pid;
	int fd;
	uv_poll_t poll;
	bool is_open;  /* the job has finished, and `poll` is initialised */
	char *request; /* empty for a TCP probe */
	size_t sent;
	struct buf response;
};

static void socket_probe_free(struct socket_probe *s)
{
	struct engine *engine = s->engine;

	fd_close_at(&s->fd);
	buf_done(&s->response);
	free(s->request);
	free(s);
	engine_release(engine);
}

static void socket_probe_reset(const struct socket_probe *s)
{
	const struct sockaddr none = {.sa_family = AF_UNSPEC};

	(void)connect(s->fd, &none, sizeof none);
}

/* Closes the connection in the orderly way, because servers log a reset as an error. */
static void socket_probe_end(struct socket_probe *s, bool passed, const char *output)
{
	(void)uv_poll_stop(&s->poll);
	(void)shutdown(s->fd, SHUT_RDWR);
	buf_done(&s->response);
	probe_output_add(s->probe, output, strlen(output));
	s->probe->done(s->probe, !passed);
}

static void socket_probe_fail(struct socket_probe *s, int error)
{
	unsigned port = s->probe->target.port;
	auto_free char *text = error == ECONNREFUSED
				       ? xasprintf("nothing listens on 127.0.0.1:%u", port)
				       : xasprintf("the connection to 127.0.0.1:%u failed: %s",
						   port, uv_strerror(-error));

	socket_probe_end(s, false, text);
}

static void socket_probe_on_readable(uv_poll_t *handle, int status, int events)
{
	struct socket_probe *s = handle->data;
	char piece[LIMIT_PROBE_RESPONSE];
	ssize_t n = recv(s->fd, piece, sizeof piece - s->response.len, 0);
	struct probe_response r;

	if (n < 0 && errno == EAGAIN && status == 0)
		return;
	if (n > 0)
		(void)buf_add(&s->response, piece, (size_t)n);
	probe_response_parse(buf_text(&s->response), s->response.len, &r);
	if (s->response.len == sizeof piece) /* the server would block on the unread rest */
		socket_probe_reset(s);
	if (r.complete || n <= 0 || status < 0)
		socket_probe_end(s, r.passed, r.output);
}

/* Without a listener, a socket whose ephemeral port equals the target connects to itself. */
static bool socket_probe_is_looped(const struct socket_probe *s)
{
	struct sockaddr_in own = {0};
	socklen_t len = sizeof own;

	return getsockname(s->fd, (struct sockaddr *)&own, &len) == 0 &&
	       ntohs(own.sin_port) == s->probe->target.port;
}

/* send() reports the outcome of the connection attempt, even for an empty request. */
static void socket_probe_on_writable(uv_poll_t *handle, int status, int events)
{
	struct socket_probe *s = handle->data;
	const char *rest = s->request + s->sent;
	ssize_t n = send(s->fd, rest, strlen(rest), MSG_NOSIGNAL);
	int error = n < 0 ? errno : 0;

	s->sent += n > 0 ? (size_t)n : 0;
	if (error == EAGAIN || (!error && s->request[s->sent])) {
		(void)uv_poll_start(handle, UV_WRITABLE, socket_probe_on_writable);
	} else if (error && error != ECONNRESET) { /* a reset connection had been accepted */
		socket_probe_fail(s, error);
	} else if (socket_probe_is_looped(s)) {
		socket_probe_reset(s);
		socket_probe_fail(s, ECONNREFUSED);
	} else if (*s->request) {
		(void)uv_poll_start(handle, UV_READABLE, socket_probe_on_readable);
	} else {
		socket_probe_end(s, true, "connected");
	}
}

static void socket_probe_connect(struct socket_probe *s)
{
	const struct sockaddr_in to = {.sin_family = AF_INET,
				       .sin_port = htons(s->probe->target.port),
				       .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

	s->probe->started(s->probe);
	s->sent = 0;
	s->response = BUF_INIT(LIMIT_PROBE_RESPONSE);
	socket_probe_reset(s);
	if (connect(s->fd, (const struct sockaddr *)&to, sizeof to) < 0 && errno != EINPROGRESS)
		socket_probe_fail(s, errno);
	else /* on the loopback, the handshake has usually completed already */
		socket_probe_on_writable(&s->poll, 0, UV_WRITABLE);
}

static void socket_probe_open(struct job *j)
{
	struct socket_probe *s = container_of(j, struct socket_probe, job);

	j->status = net_dial_socket(s->pid, false, &s->fd, &j->err);
}

/* If the container's process is still alive, its PID cannot have led to another namespace. */
static int socket_probe_adopt(struct socket_probe *s, struct err *e)
{
	struct pollfd exited = {.fd = s->probe->live->pidfd, .events = POLLIN};
	int rc;

	if (poll(&exited, 1, 0) > 0)
		return err_set(e, -ESRCH, "the container has exited");
	if (s->job.status == -ESRCH)
		return err_set(e, -ESRCH,
			       "the container has no network namespace of its own: probe it with a "
			       "command");
	if (s->job.status < 0)
		return err_set(e, s->job.status, "%s", err_text(&s->job.err));
	rc = uv_poll_init(s->engine->config.loop, &s->poll, s->fd);
	if (rc < 0)
		return err_set(e, rc, "cannot watch the probe's socket: %s", uv_strerror(rc));
	/* On a client, this option sends the handshake's last ACK together with the request. */
	if (*s->request)
		(void)setsockopt(s->fd, IPPROTO_TCP, TCP_DEFER_ACCEPT, &(int){1}, sizeof(int));
	s->poll.data = s;
	s->is_open = true;
	return 0;
}

static void socket_probe_opened(struct job *j)
{
	struct socket_probe *s = container_of(j, struct socket_probe, job);
	struct probe *p = s->probe;

	if (p && socket_probe_adopt(s, &p->failed) == 0) {
		struct engine *engine = s->engine;

		socket_probe_connect(s);
		engine_release(engine);
		return;
	}
	if (p) {
		p->state = NULL;
		p->done(p, 1);
	}
	socket_probe_free(s);
}

static void socket_probe_start(struct probe *p)
{
	struct socket_probe *s = p->state;

	if (s) {
		socket_probe_connect(s);
		return;
	}
	p->state = s = xcalloc(1, sizeof *s);
	s->probe = p;
	s->engine = p->live->engine;
	s->pid = (pid_t)p->live->c->pid;
	s->fd = -1;
	s->request = p->target.kind == PROBE_TCP
			     ? xstrdup("")
			     : xasprintf("GET %s HTTP/1.1\r\nHost: localhost:%u\r\nUser-Agent: "
					 "shoal-probe\r\n"
					 "Accept: */*\r\nConnection: close\r\n\r\n",
					 p->target.path, p->target.port);
	s->job.run = socket_probe_open;
	s->job.done = socket_probe_opened;
	engine_hold(s->engine);
	job_start(s->engine->config.loop, &s->job);
}

static void socket_probe_abort(struct probe *p)
{
	struct socket_probe *s = p->state;

	socket_probe_reset(s);
	socket_probe_end(s, false, "");
}

static void socket_probe_on_closed(uv_handle_t *handle)
{
	socket_probe_free(handle->data);
}

static void socket_probe_cancel(struct probe *p)
{
	struct socket_probe *s = p->state;

	s->probe = NULL;
	if (!s->is_open)
		return;
	engine_hold(s->engine);
	uv_close((uv_handle_t *)&s->poll, socket_probe_on_closed);
}

const struct probe_ops probe_socket_ops = {
	.start = socket_probe_start, .abort = socket_probe_abort, .cancel = socket_probe_cancel};
