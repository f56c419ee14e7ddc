/*
 * Mocked cluster streams. The test plays the peer, and decides when a stream opens or ends.
 */
#pragma once

#include "unit/mocked/rig.h"

#include "base/stream/stream.h"

struct stream {
	struct stream_peer peer;
	const struct stream_ops *ops;
	void *data;
	bool open, full, ended;
	uint32_t silence_ms;
	uint8_t sent[1024]; /* the last frame */
	size_t sent_len;
};

static struct stream streams[64];
static size_t n_streams;
static int connect_status, send_status;

static inline struct stream *stream_add(const char *node, const char *address,
					enum stream_purpose purpose)
{
	struct stream *s = &streams[n_streams++];

	assert_true(n_streams < ARRAY_LEN(streams));
	*s = (struct stream){.peer = {.purpose = purpose, .role = CERT_ROLE_MANAGER}, .open = true};
	(void)snprintf(s->peer.node_id, sizeof s->peer.node_id, "%s", node);
	(void)snprintf(s->peer.address, sizeof s->peer.address, "%s", address);
	return s;
}

static inline struct stream *stream_last(void)
{
	return &streams[n_streams - 1];
}

static inline void stream_opens(struct stream *s)
{
	s->open = true;
	s->ops->open(s, s->data);
}

static inline void stream_receives(struct stream *s, uint16_t type, const void *p, size_t len)
{
	s->ops->recv(s, &(struct frame_view){.type = type, .payload = p, .len = len}, s->data);
}

static inline void stream_ends(struct stream *s, int code)
{
	s->open = false;
	s->ended = true;
	s->ops->closed(s, &(struct err){.code = code, .msg = "the peer's reason"}, s->data);
}

static inline void streams_end(void)
{
	for (size_t i = 0; i < n_streams; i++)
		if (streams[i].ops && !streams[i].ended)
			stream_ends(&streams[i], 0);
	n_streams = 0;
	connect_status = send_status = 0;
}

STUB(stream_peer, const struct stream_peer *, (const struct stream *s), &s->peer);
STUB(stream_is_open, bool, (const struct stream *s), s->open);
STUB(stream_writable, bool, (const struct stream *s), s->open && !s->full);
STUB(stream_silence_ms, uint32_t, (const struct stream *s), s->silence_ms);
STUB(stream_start, void, (struct stream * s, const struct stream_ops *ops, void *data),
     (s->ops = ops, s->data = data));
STUB(stream_abort, void, (struct stream * s),
     (s->open = false, event("abort %s", s->peer.node_id)));
STUB(stream_close, void, (struct stream * s, int code, const char *reason),
     (s->open = false, event("close %s %s", s->peer.node_id, strerrorname_np(-code))));

WRAP(stream_connect);
int wrap_stream_connect(struct stream_hub *h, const struct stream_target *t,
			const struct stream_ops *ops, void *data, struct stream **ret,
			struct err *e)
{
	if (connect_status < 0)
		return err_set(e, connect_status, "cannot connect");
	*ret = stream_add(t->node_id, t->address, t->purpose);
	(*ret)->open = false;
	wrap_stream_start(*ret, ops, data);
	return event("connect %s at %s", t->node_id, t->address);
}

WRAP(stream_send_copy);
int wrap_stream_send_copy(struct stream *s, uint16_t type, const void *p, size_t n)
{
	assert_in_range(n, 0, sizeof s->sent);
	s->sent_len = n;
	if (n > 0)
		memcpy(s->sent, p, n);
	return send_status < 0 ? send_status : event("send %u to %s", type, s->peer.node_id);
}

WRAP(stream_hub_each);
void wrap_stream_hub_each(struct stream_hub *h, const char *node_id,
			  bool (*fn)(struct stream *s, void *data), void *data)
{
	for (struct stream *s = streams; s < streams + n_streams; s++)
		if (s->open && (!node_id || strcmp(node_id, s->peer.node_id) == 0) && !fn(s, data))
			return;
}
