/*
 * A blocking interface to a STREAM_IMAGE.
 *
 * The share's lock protects all of a wire. Its thread or the event loop frees it, whichever
 * finishes last. See wire.h.
 */
#include "agent/share/wire.h"

#include <utlist.h>

#include "base/clock.h"
#include "base/limits/swarm/share.h"

#define QUEUE_MAX 4

struct queue {
	struct frame *v[QUEUE_MAX];
	unsigned head, n;
};

struct wire {
	struct share *share;
	struct wire *next;
	pthread_cond_t changed;
	struct cancel *cancel;
	struct share_source to; /* empty for an accepted wire */
	struct stream *stream;  /* NULL before it connects and after it ends */
	struct queue in, out;
	bool paused;
	bool closed;    /* its thread has closed it */
	struct err why; /* why the stream ended or, once closed, the reason for the peer */
};

static void queue_push(struct queue *q, struct frame *f)
{
	q->v[(q->head + q->n++) % QUEUE_MAX] = f;
}

static struct frame *queue_shift(struct queue *q)
{
	q->n--;
	return q->v[q->head++ % QUEUE_MAX];
}

static struct wire *wire_new(struct share *h, struct cancel *cancel)
{
	struct wire *w = xcalloc(1, sizeof *w);

	w->share = h;
	w->cancel = cancel;
	(void)pthread_cond_init(&w->changed, NULL);
	LL_PREPEND(h->wires, w);
	return w;
}

static void wire_free(struct wire *w)
{
	LL_DELETE(w->share->wires, w);
	while (w->in.n)
		frame_unref(queue_shift(&w->in));
	while (w->out.n)
		frame_unref(queue_shift(&w->out));
	table_done(&share_source_table, &w->to);
	(void)pthread_cond_destroy(&w->changed);
	free(w);
}

/* ---- On the event loop ---- */

static void wire_end(struct wire *w, int code, const char *text)
{
	w->stream = NULL;
	if (w->closed) {
		wire_free(w);
		return;
	}
	(void)err_set(&w->why, code ? code : -EPIPE, "%s", text);
	(void)pthread_cond_signal(&w->changed);
	if (w->to.node)
		return;
	cancel_signal(w->cancel);
	fetcher_wake(w->share->fetcher);
}

static void wire_on_frame(struct stream *s, const struct frame_view *f, void *data)
{
	struct frame *copy = frame_copy(f->type, f->payload, f->len);
	struct wire *w = data;
	auto_share_lock *held = share_lock(w->share);

	queue_push(&w->in, copy);
	w->paused = w->in.n == QUEUE_MAX;
	if (w->paused)
		stream_pause(s);
	(void)pthread_cond_signal(&w->changed);
}

static void wire_on_drain(struct stream *s, void *data)
{
	const struct wire *w = data;
	auto_share_lock *held = share_lock(w->share);

	share_wake(held);
}

static void wire_on_closed(struct stream *s, const struct err *why, void *data)
{
	struct wire *w = data;
	auto_share_lock *held = share_lock(w->share);

	wire_end(w, why->code, err_text(why));
}

static const struct stream_ops wire_ops = {
	.open = wire_on_drain,
	.recv = wire_on_frame,
	.drain = wire_on_drain,
	.closed = wire_on_closed,
};

static void wire_connect(struct wire *w)
{
	const struct stream_target target = {
		.address = w->to.addr, .purpose = STREAM_IMAGE, .node_id = w->to.node};
	struct err e = ERR_INIT;

	if (stream_connect(w->share->link.hub, &target, &wire_ops, w, &w->stream, &e) < 0)
		wire_end(w, e.code, err_text(&e));
}

static void wire_pump(struct wire *w)
{
	while (w->out.n && stream_writable(w->stream)) {
		auto_frame *f = queue_shift(&w->out);

		(void)stream_send(w->stream, f); /* a failure arrives through the closed callback */
		(void)pthread_cond_signal(&w->changed);
	}
	if (w->paused && w->in.n < QUEUE_MAX) {
		w->paused = false;
		stream_resume(w->stream);
	}
}

static void wire_serve(struct wire *w)
{
	static const char stops[] = "the node is shutting down or changing its role";

	if (w->closed) {
		stream_leave(w->stream, w->why.code, w->why.code ? w->why.msg : NULL);
		wire_free(w);
	} else if (!w->share->link.hub) {
		if (w->stream)
			stream_leave(w->stream, -ESHUTDOWN, stops);
		wire_end(w, -ESHUTDOWN, stops);
	} else if (w->stream) {
		wire_pump(w);
	} else if (!w->why.code) {
		wire_connect(w);
	}
}

void wires_serve(struct share *h)
{
	for (struct wire *w = h->wires, *next; w; w = next) {
		next = w->next;
		wire_serve(w);
	}
}

void wires_nudge(struct share *h, uint16_t type)
{
	for (struct wire *w = h->wires; w; w = w->next)
		if (w->stream && !w->to.node && stream_writable(w->stream))
			(void)stream_send_copy(w->stream, type, NULL, 0);
}

struct wire *wire_accept(struct share *h, struct stream *s, struct cancel *cancel)
{
	struct wire *w = wire_new(h, cancel);

	w->stream = s;
	stream_start(s, &wire_ops, w);
	return w;
}

/* ---- On the wire's thread ---- */

struct wire *wire_dial(struct share *h, const struct share_source *to, struct cancel *cancel)
{
	auto_share_lock *held = share_lock(h);
	struct wire *w = wire_new(held, cancel);

	table_copy(&share_source_table, &w->to, to);
	share_wake(held);
	return w;
}

/* Waits while the queue holds exactly `n` frames. */
static int wire_wait(struct wire *w, const struct queue *q, unsigned n, struct err *e)
{
	uint64_t until_ms = clock_mono_ms() + LIMIT_SHARE_STALL_MS;
	int rc = 0;

	while (rc == 0 && q->n == n) {
		if (w->why.code)
			return err_set(e, w->why.code, "%s", w->why.msg);
		if (clock_mono_ms() >= until_ms)
			return err_set(e, -ETIMEDOUT, "the transfer stalled for %d s",
				       LIMIT_SHARE_STALL_MS / 1000);
		rc = share_wait(w->share, &w->changed, w->cancel, e);
	}
	return rc;
}

int wire_send(struct wire *w, struct frame *f, struct err *e)
{
	auto_share_lock *held = share_lock(w->share);
	int rc = wire_wait(w, &w->out, QUEUE_MAX, e);

	if (rc < 0) {
		frame_unref(f);
		return rc;
	}
	queue_push(&w->out, f);
	share_wake(held);
	return 0;
}

int wire_receive(struct wire *w, struct frame **ret, struct err *e)
{
	auto_share_lock *held = share_lock(w->share);
	int rc = wire_wait(w, &w->in, 0, e);

	if (rc < 0)
		return rc;
	*ret = queue_shift(&w->in);
	if (w->paused && w->in.n <= QUEUE_MAX / 2)
		share_wake(held);
	return 0;
}

void wire_close(struct wire *w, const struct err *why)
{
	auto_share_lock *held = share_lock(w->share);

	if (!w->stream) {
		wire_free(w);
		return;
	}
	w->closed = true;
	w->why = why ? *why : ERR_INIT;
	share_wake(held);
}
