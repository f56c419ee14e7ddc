/*
 * Conversion between frames, TLS records and socket I/O.
 *
 * Small frames are packed into full records, and large ones are encrypted without copying. Input is
 * decrypted into one buffer that all streams share and is split into frames there.
 */
#include "base/limits/swarm/stream.h"
#include "base/stream/stream_impl.h"

#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "base/stream/turn.h"

/* Returns how many bytes of the first frame fill whole records without copying. 0 means pack it. */
static size_t head_direct(const struct stream *s, const struct frame *f, const uint8_t **ret)
{
	size_t left, space;

	if (s->head_done < FRAME_HEADER)
		return 0;
	left = FRAME_HEADER + f->len - s->head_done;
	space = MAX_OF(STREAM_OUT_BATCH - s->hub->out.len, (size_t)TLS_RECORD);
	*ret = f->payload + (s->head_done - FRAME_HEADER);
	return MIN_OF(left, space) & ~(size_t)(TLS_RECORD - 1);
}

/* Copies the next unsent bytes of the first frame to `p` and returns their number. */
static size_t head_copy(struct stream *s, const struct frame *f, uint8_t *p, size_t space)
{
	size_t total = 0;

	if (s->head_done < FRAME_HEADER) {
		total = MIN_OF(space, FRAME_HEADER - s->head_done);
		memcpy(p, f->header + s->head_done, total);
		s->head_done += total;
	}
	if (s->head_done >= FRAME_HEADER && total < space && f->len) {
		size_t at = s->head_done - FRAME_HEADER, n = MIN_OF(space - total, f->len - at);

		memcpy(p + total, f->payload + at, n);
		s->head_done += n;
		total += n;
	}
	return total;
}

static void head_pop(struct stream *s)
{
	struct frame_queue *q = &s->queue;
	struct frame *f = q->v[q->head];

	if (s->head_done < FRAME_HEADER + f->len)
		return;
	s->queued -= f->len + FRAME_HEADER + FRAME_COST;
	s->head_done = 0;
	q->head = (q->head + 1) & (q->cap - 1);
	if (--q->n == 0) {
		free(q->v);
		*q = (struct frame_queue){0};
	}
	frame_unref(f);
}

/* Encrypts about one batch of the queue into hub->out. */
static int encrypt_batch(struct stream *s)
{
	uint8_t record[TLS_RECORD];
	size_t fill = 0, most = 0;
	int rc = 0;

	s->tls.io.out = &s->hub->out;
	while (rc == 0 && s->queue.n && s->hub->out.len < STREAM_OUT_BATCH) {
		struct frame *f = s->queue.v[s->queue.head];
		const uint8_t *direct;
		size_t n = fill == 0 ? head_direct(s, f, &direct) : 0;

		if (n) {
			rc = tls_write(&s->tls, direct, n);
			s->head_done += n;
		} else {
			fill += head_copy(s, f, record + fill, sizeof record - fill);
			most = MAX_OF(most, fill);
		}
		head_pop(s);
		if (rc == 0 && fill == sizeof record) {
			rc = tls_write(&s->tls, record, fill);
			fill = 0;
		}
	}
	if (rc == 0 && fill)
		rc = tls_write(&s->tls, record, fill);
	explicit_bzero(record, most); /* it may contain secrets */
	return rc;
}

static void stream_drain(struct stream *s)
{
	if (!s->want_drain || s->queued >= LIMIT_STREAM_HIGH / 4 || s->state != STREAM_OPEN)
		return;
	s->want_drain = false;
	if (s->ops->drain)
		s->ops->drain(s, s->data);
}

/*
 * Handles a write error. The peer may have sent a reason before it closed, so keep reading until
 * that arrives or the deadline passes.
 */
static void write_failed(struct stream *s, int code)
{
	stream_set_output(s, OUTPUT_BROKEN);
	stream_queue_drop(s);
	if (s->state < STREAM_CLOSING)
		(void)err_set(&s->why, code == UV_ECANCELED ? 0 : -ECONNRESET,
			      "the connection to %s was lost: %s", s->peer.address,
			      uv_strerror(code));
	stream_set_deadline(s, LIMIT_LINGER_MS);
	/* otherwise reading resumes after buffered frames are delivered */
	if (s->delivery == DELIVERY_IMMEDIATE)
		(void)stream_read_start(s);
}

/* Ciphertext that did not fit into the socket buffer. */
struct stream_write {
	uv_write_t req;
	struct stream *s;
	uint8_t bytes[];
};

static void on_written(uv_write_t *req, int status)
{
	struct stream_write *w = container_of(req, struct stream_write, req);
	struct stream *s = w->s;

	free(w);
	s->writes--;
	if (s->state >= STREAM_CLOSED)
		return;
	if (status < 0)
		write_failed(s, status);
	else
		stream_flush(s);
}

void stream_write_raw(struct stream *s, const uint8_t *p, size_t n)
{
	uv_buf_t b = uv_buf_init((char *)(uintptr_t)p, (unsigned)n);
	int rc = uv_try_write((uv_stream_t *)&s->tcp, &b, 1);
	struct stream_write *w;

	if (rc == UV_EAGAIN)
		rc = 0;
	if (rc >= 0 && (size_t)rc < n) {
		n -= (size_t)rc;
		w = xmalloc(sizeof *w + n);
		memcpy(w->bytes, p + rc, n);
		w->s = s;
		b = uv_buf_init((char *)w->bytes, (unsigned)n);
		rc = uv_write(&w->req, (uv_stream_t *)&s->tcp, &b, 1, on_written);
		if (rc < 0)
			free(w);
		else
			s->writes++;
	}
	if (rc < 0)
		write_failed(s, rc);
}

/* Ends the output. The stream finishes on the peer's EOF or at the deadline. */
static void stream_shutdown(struct stream *s)
{
	stream_set_output(s, OUTPUT_SHUT);
	buf_reset(&s->hub->out);
	s->tls.io.out = &s->hub->out;
	tls_close(&s->tls);
	if (s->hub->out.len)
		stream_write_raw(s, (uint8_t *)s->hub->out.p, s->hub->out.len);
	if (s->output != OUTPUT_BROKEN)
		(void)uv_shutdown(&s->shutdown, (uv_stream_t *)&s->tcp, NULL);
}

static bool stream_can_write(const struct stream *s)
{
	return s->output == OUTPUT_OPEN && !s->writes;
}

void stream_flush(struct stream *s)
{
	size_t sent = 0;

	if (s->output == OUTPUT_HANDSHAKE || s->state >= STREAM_CLOSED)
		return;
	while (s->queue.n && stream_can_write(s) && sent < STREAM_OUT_TURN) {
		buf_reset(&s->hub->out);
		if (encrypt_batch(s) < 0) {
			write_failed(s, UV_EPROTO);
			return;
		}
		sent += s->hub->out.len;
		stream_write_raw(s, (uint8_t *)s->hub->out.p, s->hub->out.len);
	}
	if (s->queue.n && stream_can_write(s))
		stream_mark_dirty(s); /* yield to other streams */
	if (s->state == STREAM_CLOSING && !s->queue.n && stream_can_write(s))
		stream_shutdown(s);
	stream_drain(s);
}

void stream_push(struct stream *s)
{
	if (s->state == STREAM_OPEN)
		stream_flush(s);
}

/* Stops reading and delivering frames until the hub next flushes the stream. */
static void stream_defer(struct stream *s)
{
	stream_read_stop(s);
	s->delivery = DELIVERY_DEFERRED;
	stream_mark_dirty(s);
}

/* With an empty buffer, libuv reads nothing and reports UV_ENOBUFS. */
static void on_alloc(uv_handle_t *handle, size_t size, uv_buf_t *ret)
{
	struct stream *s = handle->data;

	s->read_deferred = !s->read_deferred && s->state == STREAM_OPEN &&
			   stream_is_served_session(s) &&
			   turn_has_spent(LIMIT_SESSION_READ_MS * NS_PER_MS);
	*ret = uv_buf_init((char *)s->hub->in, s->read_deferred ? 0 : STREAM_IN_SIZE);
}

/* The peer disconnected without close_notify. */
static void stream_lost(struct stream *s, int code)
{
	if (s->state < STREAM_CLOSING && s->output != OUTPUT_BROKEN)
		(void)err_set(&s->why, -ECONNRESET, "the connection to %s was lost%s%s",
			      s->peer.address, code == UV_EOF ? "" : ": ",
			      code == UV_EOF ? "" : uv_strerror(code));
	stream_finish(s);
}

static void on_read(uv_stream_t *handle, ssize_t n, const uv_buf_t *b)
{
	struct stream *s = handle->data;

	if (n == 0)
		return;
	if (n == UV_ENOBUFS && s->read_deferred) {
		stream_defer(s);
		return;
	}
	if (n < 0) {
		stream_lost(s, (int)n);
		return;
	}
	s->idle_since_ms = uv_now(s->hub->loop);
	if (s->state == STREAM_HANDSHAKE)
		stream_handshake_feed(s, (const uint8_t *)b->base, (size_t)n);
	else if (s->state < STREAM_CLOSING)
		stream_receive(s, (const uint8_t *)b->base, (size_t)n);
}

int stream_read_start(struct stream *s)
{
	int rc;

	/* A handshake job on the pool owns the input buffer. */
	if (s->input != INPUT_STOPPED)
		return 0;
	rc = uv_read_start((uv_stream_t *)&s->tcp, on_alloc, on_read);
	if (rc == 0)
		s->input = INPUT_READING;
	return rc;
}

void stream_read_stop(struct stream *s)
{
	if (s->input != INPUT_READING)
		return;
	(void)uv_read_stop((uv_stream_t *)&s->tcp);
	s->input = INPUT_STOPPED;
}

/* Handles one frame of an open stream. */
static void stream_frame(struct stream *s, const struct frame_view *f)
{
	if (f->type < FRAME_TYPE_STREAM) {
		s->ops->recv(s, f, s->data);
	} else if (f->type == FRAME_BYE) {
		struct err e;

		bye_read(f, &e);
		stream_fail(s, false, e.code, "%s", e.msg);
	} else {
		stream_fail(s, true, -EPROTO, "unknown stream frame %#x", f->type);
	}
}

/* Defers the stream's remaining frames to the next iteration if this one has run long. */
static bool dispatch_defer(struct stream *s)
{
	if (s->state != STREAM_OPEN || s->delivery == DELIVERY_PAUSED || !hub_turn_is_long(s->hub))
		return false;
	stream_defer(s);
	return true;
}

/* Delivers complete frames. Buffers the rest if the owner pauses or the iteration runs long. */
static void stream_dispatch(struct stream *s)
{
	struct frame_view f;
	int rc = 0;

	while ((s->state == STREAM_HELLO ||
		(s->state == STREAM_OPEN && s->delivery == DELIVERY_IMMEDIATE)) &&
	       (rc = frame_reader_next(&s->reader, &f)) == 1) {
		if (s->state == STREAM_HELLO)
			stream_hello_frame(s, &f);
		else
			stream_frame(s, &f);
		if (dispatch_defer(s))
			break;
	}
	if (s->state >= STREAM_CLOSING)
		return;
	if (rc >= 0 && s->delivery != DELIVERY_IMMEDIATE)
		rc = frame_reader_keep(&s->reader);
	if (rc == -EMSGSIZE)
		stream_fail(s, true, rc, "a frame is larger than %u bytes", s->reader.max);
	else if (rc < 0)
		stream_fail(s, true, rc, "received a malformed frame");
}

/* The peer has closed. Frames that it sent earlier are delivered first, however long that takes. */
static void stream_ended(struct stream *s, int code)
{
	s->ended = code;
	if (s->state != STREAM_OPEN || s->delivery == DELIVERY_IMMEDIATE)
		stream_fail(s, false, code, "%s", s->tls.why.msg);
}

void stream_dispatch_buffered(struct stream *s)
{
	s->delivery = DELIVERY_IMMEDIATE;
	if (s->state == STREAM_OPEN)
		stream_dispatch(s);
	/* reading now could report EOF before buffered frames */
	if (s->state != STREAM_OPEN || s->delivery != DELIVERY_IMMEDIATE)
		return;
	if (s->ended)
		stream_ended(s, s->ended);
	else
		(void)stream_read_start(s);
}

void stream_receive(struct stream *s, const uint8_t *p, size_t n)
{
	uint8_t *plain = s->hub->plain;
	size_t fill = 0;
	ssize_t got;

	tls_transport_feed(&s->tls.io, p, n);
	do {
		s->tls.io.out = &s->hub->out;
		buf_reset(&s->hub->out);
		got = tls_read(&s->tls, plain + fill, STREAM_PLAIN_SIZE - fill);
		if (s->hub->out.len) /* an alert or a key update */
			stream_write_raw(s, (uint8_t *)s->hub->out.p, s->hub->out.len);
		if (got > 0)
			fill += (size_t)got;
		if ((got <= 0 && fill) || fill > STREAM_PLAIN_SIZE - TLS_RECORD) {
			frame_reader_give(&s->reader, plain, fill);
			stream_dispatch(s);
			explicit_bzero(plain, fill); /* it may contain secrets */
			fill = 0;
		}
	} while (got > 0 && s->state < STREAM_CLOSING);
	tls_transport_feed(&s->tls.io, NULL, 0);
	if (got < 0)
		stream_ended(s, (int)got);
}
