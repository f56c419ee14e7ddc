/*
 * The agent's relay for transfers. See data_transfer.h.
 */
#include "agent/session/data_transfer.h"

#include "base/limits/forward.h"

struct data_transfer {
	struct data_stream link;
	struct transfer_end end;
	bool forwards; /* it is a TRANSFER_FORWARD */
};

static struct stream *relay_stream(struct transfer_end *end)
{
	return container_of(end, struct data_transfer, end)->link.stream;
}

static void relay_on_data(struct transfer_end *end, const void *p, size_t n)
{
	transfer_write_data(relay_stream(end), p, n);
}

static void relay_on_acknowledged(struct transfer_end *end, size_t n)
{
	transfer_write_acknowledgement(relay_stream(end), n);
}

/* The manager closes the stream. Closing it here, with input unread, could lose the result. */
static void relay_on_server_closed(struct transfer_end *end, const struct err *e)
{
	transfer_write_result(relay_stream(end), e);
}

static void relay_on_open(struct stream *s, void *data)
{
	(void)data_stream_open(data);
}

static int forward_admit(struct data_transfer *t, struct err *e)
{
	unsigned n = 0;

	for (struct data_stream *l = t->link.all->first; l; l = l->next)
		n += container_of(l, struct data_transfer, link)->forwards;
	if (n >= LIMIT_NODE_FORWARDS)
		return err_set(e, -EAGAIN, "it already forwards %d connections; close some of them",
			       LIMIT_NODE_FORWARDS);
	t->forwards = true;
	return 0;
}

static void relay_on_frame(struct stream *s, const struct frame_view *f, void *data)
{
	static const struct transfer_ops ops = {relay_on_data, relay_on_acknowledged,
						relay_on_server_closed};
	struct data_transfer *t = data;
	const struct data_transfers *d = container_of(t->link.all, struct data_transfers, streams);
	struct transfer_request request = {0};
	struct err e = ERR_INIT;

	if (f->type != DATA_TRANSFER || t->end.ops) {
		transfer_read(&t->end, f);
		return;
	}
	t->end.ops = &ops;
	if (tlv_read(&transfer_request_table, f->payload, f->len, &request, &e) < 0 ||
	    (request.kind == TRANSFER_FORWARD && forward_admit(t, &e) < 0) ||
	    d->serve(d->engine, &request, &t->end, &e) < 0)
		transfer_write_result(s, &e);
	table_done(&transfer_request_table, &request);
}

static void relay_on_stream_closed(struct stream *s, const struct err *why, void *data)
{
	struct data_transfer *t = data;

	transfer_close(&t->end, why);
	data_stream_done(&t->link);
	free(t);
}

void data_transfers_request(struct data_transfers *d, const struct data_request *r)
{
	static const struct stream_ops ops = {
		.open = relay_on_open, .recv = relay_on_frame, .closed = relay_on_stream_closed};
	struct data_transfer *t;

	if (!data_stream_is_new(&d->streams, r))
		return;
	t = xcalloc(1, sizeof *t);
	if (data_stream_dial(&d->streams, &t->link, r, &ops) < 0)
		relay_on_stream_closed(NULL, NULL, t);
}

void data_transfers_done(struct data_transfers *d)
{
	while (d->streams.first)
		data_stream_abandon(d->streams.first, "its agent is shutting down");
}
