/*
 * Passes an incoming STREAM_VOLUME to the activity that expects it.
 *
 * A peer gets no further unless an order names it, together with the copy or lease that it asks
 * for.
 */
#include <utlist.h>

#include "agent/mover/actions.h"
#include "agent/mover/mover_impl.h"
#include "base/limits/swarm/volumes.h"
#include "base/str.h"

struct greeting {
	struct mover_state *mover;
	struct stream *stream;
	struct greeting *prev, *next;
};

static void greeting_free(struct greeting *g)
{
	DL_DELETE(g->mover->greetings, g);
	free(g);
}

/* With `theirs` NULL, returns any activity that expects the peer. */
static struct activity *activity_expecting(const struct mover_state *m, const struct stream *s,
					   const struct volume_order *theirs)
{
	bool lease = theirs && theirs->action == ORDER_HOLD_LEASE;
	struct activity *x;

	DL_FOREACH (m->activities, x)
		if (x->phase == ACTIVITY_ACTIVE && activity_action_of(x->order.action)->accept &&
		    str_same(x->order.peer, stream_peer(s)->node_id) &&
		    (!theirs || (x->order.action == (lease ? ORDER_GRANT_LEASE : ORDER_RECEIVE) &&
				 str_same(x->order.id, lease ? theirs->id : theirs->copy))))
			return x;
	return NULL;
}

static void greeting_recv(struct stream *s, const struct frame_view *f, void *data)
{
	struct greeting *g = data;
	struct volume_order theirs = {0};
	struct activity *x = NULL;

	if (f->type == ACTIVITY_FRAME_ORDER &&
	    tlv_read(&volume_order_table, f->payload, f->len, &theirs, NULL) == 0)
		x = activity_expecting(g->mover, s, &theirs);
	greeting_free(g);
	if (x)
		activity_action_of(x->order.action)->accept(x, s, &theirs);
	else
		stream_leave(s, -EAGAIN, "the other node has no order for this");
	table_done(&volume_order_table, &theirs);
}

static void greeting_closed(struct stream *s, const struct err *why, void *data)
{
	greeting_free(data);
}

int engine_mover_accept(struct engine *engine, struct stream *stream, struct err *e)
{
	static const struct stream_ops ops = {.recv = greeting_recv, .closed = greeting_closed};
	struct mover_state *m = engine->mover->state;
	struct greeting *g;
	size_t n;

	if (!m || stream_peer(stream)->untimely || !activity_expecting(m, stream, NULL))
		return err_set(e, -EAGAIN, "the other node has no order for this");
	DL_COUNT(m->greetings, g, n);
	if (n >= LIMIT_VOLUME_GREETINGS) {
		stream_leave(m->greetings->stream, -ETIMEDOUT, "the stream has named no order");
		greeting_free(m->greetings);
	}
	g = xcalloc(1, sizeof *g);
	*g = (struct greeting){.mover = m, .stream = stream};
	DL_APPEND(m->greetings, g);
	stream_start(stream, &ops, g);
	return 0;
}

void greetings_close(struct mover_state *m)
{
	struct greeting *g, *next;

	DL_FOREACH_SAFE (m->greetings, g, next) {
		stream_leave(g->stream, -ESHUTDOWN, "the other node is shutting down");
		greeting_free(g);
	}
}
