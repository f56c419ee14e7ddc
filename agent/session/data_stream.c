/*
 * The common part of the agent's data streams. See data_stream.h.
 */
#include "agent/session/data_stream.h"

#include <errno.h>
#include <string.h>
#include <utlist.h>

#include "base/limits/swarm/stream.h"
#include "base/mem.h"

bool data_stream_is_new(const struct data_streams *all, const struct data_request *r)
{
	if (!r->ticket || !r->addr || !r->manager)
		return false;
	for (const struct data_stream *l = all->first; l; l = l->next)
		if (strcmp(l->request.ticket, r->ticket) == 0)
			return false;
	return true;
}

int data_stream_dial(struct data_streams *all, struct data_stream *l, const struct data_request *r,
		     const struct stream_ops *ops)
{
	struct stream_target target = {
		.address = r->addr, .purpose = STREAM_DATA, .node_id = r->manager};

	l->all = all;
	table_copy(&data_request_table, &l->request, r);
	DL_PREPEND(all->first, l);
	return stream_connect(all->hub, &target, ops, l, &l->stream, NULL);
}

bool data_stream_open(struct data_stream *l)
{
	const struct data_ticket ticket = {.ticket = l->request.ticket};
	auto_buf bytes = BUF_INIT(LIMIT_FRAME);

	if (tlv_write(&data_ticket_table, &ticket, &bytes) == 0 &&
	    stream_send_copy(l->stream, DATA_TICKET, bytes.p, bytes.len) == 0)
		return true;
	stream_close(l->stream, -EMSGSIZE, "cannot send the ticket");
	return false;
}

void data_stream_unlink(struct data_stream *l)
{
	if (l->all)
		DL_DELETE(l->all->first, l);
	l->prev = l->next = NULL;
	l->all = NULL;
}

void data_stream_abandon(struct data_stream *l, const char *reason)
{
	data_stream_unlink(l);
	stream_close(l->stream, -ESHUTDOWN, reason);
}

void data_stream_done(struct data_stream *l)
{
	data_stream_unlink(l);
	table_done(&data_request_table, &l->request);
}
