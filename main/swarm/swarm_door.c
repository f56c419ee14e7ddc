/*
 * Who may dial this node, and when. A manager always listens (swarm_follow.c). A worker does only
 * while somebody is expected: a manager that it does not find, or nodes that take an image from it.
 */
#include "base/log.h"
#include "main/swarm/swarm_impl.h"

int swarm_accept(struct stream *stream, const struct stream_peer *peer, void *data, struct err *e)
{
	struct swarm *s = data;

	if (peer->purpose == STREAM_CALL)
		return swarm_called(s, stream, peer, e);
	if (peer->purpose == STREAM_IMAGE)
		return engine_share_accept(s->config.engine, stream, e);
	if (s->manager)
		return manager_accept(s->manager, stream, peer, e);
	if (s->state.role == ROLE_MANAGER)
		return err_set(e, -EAGAIN, "this node's manager is not running");
	return err_set(e, -EAGAIN, "this node is not a manager");
}

void swarm_door_expect(struct swarm *s, enum swarm_guest guest, bool expected)
{
	struct err e = ERR_INIT;

	s->guests = expected ? s->guests | guest : s->guests & ~(unsigned)guest;
	if (!s->guests && s->door)
		stream_listener_close(TAKE_PTR(s->door));
	if (!expected || s->door || s->listener || !s->hub)
		return;
	if (stream_listen(s->hub, s->state.listen_addr, swarm_accept, s, &s->door, &e) < 0)
		log_debug("no other node can dial this one: %s", e.msg);
}
