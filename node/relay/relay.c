/*
 * Copies bytes between a local socket and a stream. See relay.h.
 */
#include "node/relay/relay.h"

#include <string.h>
#include <sys/socket.h>

#include "base/mem.h"

#define RELAY_FRAME 1
#define RELAY_BLOCK (16u << 10)

struct relay {
	struct stream *stream;
	uv_poll_t poll;
	int fd;
	struct buf unsent; /* for the socket; the stream is paused meanwhile */
	bool socket_eof, stream_eof;
};

static void relay_on_poll(uv_poll_t *poll, int status, int events);

static void relay_watch(struct relay *r)
{
	int events = (!r->socket_eof && stream_writable(r->stream) ? UV_READABLE : 0) |
		     (r->unsent.len ? UV_WRITABLE : 0);

	if (r->socket_eof && r->stream_eof)
		stream_close(r->stream, 0, NULL);
	(void)uv_poll_start(&r->poll, events, relay_on_poll);
}

/* A peer that has stopped reading may have left a response, so that is still forwarded. */
static void relay_write(struct relay *r)
{
	ssize_t n = send(r->fd, r->unsent.p, r->unsent.len, MSG_NOSIGNAL);

	if (n < 0 && errno != EAGAIN && errno != EINTR)
		r->stream_eof = true;
	if (r->stream_eof || n == (ssize_t)r->unsent.len)
		buf_done(&r->unsent);
	else if (n > 0)
		buf_shift(&r->unsent, (size_t)n);
}

static void relay_read(struct relay *r)
{
	char block[RELAY_BLOCK];
	ssize_t n = recv(r->fd, block, sizeof block, 0);
	size_t len = n > 0 ? (size_t)n : 0;

	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		return;
	r->socket_eof = len == 0;
	if (stream_send_copy(r->stream, RELAY_FRAME, block, len) < 0)
		stream_abort(r->stream);
	explicit_bzero(block, len);
}

static void relay_on_poll(uv_poll_t *poll, int status, int events)
{
	struct relay *r = container_of(poll, struct relay, poll);

	if (!r->socket_eof && stream_writable(r->stream))
		relay_read(r);
	if (r->unsent.len) {
		relay_write(r);
		if (!r->unsent.len)
			stream_resume(r->stream);
	}
	relay_watch(r);
}

static void relay_on_frame(struct stream *s, const struct frame_view *f, void *data)
{
	struct relay *r = data;

	if (r->stream_eof)
		return;
	if (f->type != RELAY_FRAME || f->len > RELAY_BLOCK) {
		stream_close(s, -EPROTO, "unexpected frame on a relayed connection");
	} else if (f->len == 0) {
		r->stream_eof = true;
		(void)shutdown(r->fd, SHUT_WR);
	} else {
		(void)buf_add(&r->unsent, f->payload, f->len);
		relay_write(r);
		if (r->unsent.len)
			stream_pause(s);
	}
	relay_watch(r);
}

static void relay_on_writable(struct stream *s, void *data)
{
	relay_watch(data);
}

static void relay_free(uv_handle_t *handle)
{
	struct relay *r = container_of((uv_poll_t *)handle, struct relay, poll);

	fd_close_at(&r->fd);
	buf_done(&r->unsent);
	free(r);
}

static void relay_on_closed(struct stream *s, const struct err *why, void *data)
{
	struct relay *r = data;

	uv_close((uv_handle_t *)&r->poll, relay_free);
}

static const struct stream_ops relay_ops = {.open = relay_on_writable,
					    .recv = relay_on_frame,
					    .drain = relay_on_writable,
					    .closed = relay_on_closed};

/* Takes `fd`, even if it returns NULL. */
static struct relay *relay_new(struct stream_hub *hub, int fd, struct err *e)
{
	struct relay *r = xcalloc(1, sizeof *r);
	int rc = uv_poll_init(stream_hub_loop(hub), &r->poll, fd);

	r->fd = fd;
	r->unsent = BUF_SECRET(RELAY_BLOCK);
	if (rc == 0)
		return r;
	(void)err_code(e, rc, "cannot relay the connection");
	relay_free((uv_handle_t *)&r->poll);
	return NULL;
}

int relay_connect(struct stream_hub *hub, const struct stream_target *to, int fd, struct err *e)
{
	struct relay *r = relay_new(hub, fd, e);
	int rc = r ? stream_connect(hub, to, &relay_ops, r, &r->stream, e) : e->code;

	if (r && rc < 0)
		uv_close((uv_handle_t *)&r->poll, relay_free);
	return rc;
}

int relay_accept(struct stream_hub *hub, struct stream *s, struct err *e)
{
	struct relay *r;
	int pair[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair) < 0)
		return err_sys(e, "cannot relay the connection");
	r = relay_new(hub, pair[0], e);
	if (!r) {
		fd_close_at(&pair[1]);
		return e->code;
	}
	r->stream = s;
	stream_start(s, &relay_ops, r);
	(void)uv_poll_start(&r->poll, UV_READABLE, relay_on_poll);
	return pair[1];
}
