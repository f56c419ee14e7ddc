/*
 * Incoming cluster connections.
 *
 * A manager always listens (swarm_follow.c). A worker listens only while it expects a peer: a call
 * from a manager that it cannot find, or nodes that download an image from it.
 */
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "node/swarm_impl.h"

/* Handles a connection to a sole manager, which can reveal whether its directory is current. */
static void sole_manager_reached(struct swarm *s, const struct stream_peer *peer, bool accepted)
{
	const struct node *n = store_node(swarm_store(s), peer->node_id);
	auto_free char *address = NULL;

	if (strcmp(peer->node_id, s->state.node) == 0)
		return;
	if (accepted && peer->purpose == STREAM_SESSION && n && n->o.created < s->started_ns)
		swarm_clone_accepted(s);
	if (peer->purpose != STREAM_RAFT || store_node_removed(swarm_store(s), peer->node_id) ||
	    (n && n->manager))
		return;
	/* Raft traffic from an unknown manager suggests that our state is an outdated copy. */
	address = xasprintf("%.*s:%s", (int)(strrchr(peer->address, ':') - peer->address),
			    peer->address, CLUSTER_PORT_TEXT);
	swarm_consult(s, &(struct session_manager){.node = (char *)(uintptr_t)peer->node_id,
						   .addr = address});
}

static int swarm_accept(struct stream *stream, const struct stream_peer *peer, void *data,
			struct err *e)
{
	struct swarm *s = data;

	if (peer->purpose == STREAM_CALL)
		return swarm_call_accept(s, stream, e);
	if (peer->purpose == STREAM_IMAGE)
		return engine_share_accept(s->config.engine, stream, e);
	if (s->manager) {
		int rc = manager_accept(s->manager, stream, peer, e);

		if ((s->dir_is_clone || s->dir_maybe_clone || peer->purpose == STREAM_RAFT) &&
		    swarm_is_sole_manager(s))
			sole_manager_reached(s, peer, rc == 0);
		return rc;
	}
	if (s->state.role == ROLE_MANAGER)
		return err_set(e, -EAGAIN, "this node's manager is not running");
	return err_set(e, -EAGAIN, "this node is not a manager");
}

/* Peers connect to the address from which a worker reaches the managers, so its family matters. */
static bool listener_needs_ip6(const struct swarm_state *state)
{
	LIST_EACH (m, &state->managers)
		if (*str_or_empty(m->addr) == '[')
			return true;
	return *str_or_empty(state->advertise_addr) == '[';
}

int swarm_listener_open(struct swarm *s, struct stream_listener **ret, struct err *e)
{
	const char *at = s->state.listen_addr;

	/* Clients send 0.0.0.0 by default, even on IPv6-only hosts. */
	if (at && strncmp(at, "0.0.0.0:", 8) == 0 && listener_needs_ip6(&s->state)) {
		auto_free char *both = xasprintf("[::]:%s", at + 8);
		int rc = stream_listen(s->hub, both, swarm_accept, s, ret, e);

		if (rc != -EAFNOSUPPORT)
			return rc;
	}
	return stream_listen(s->hub, at, swarm_accept, s, ret, e);
}

void swarm_listener_expect(struct swarm *s, enum swarm_expected_peer expected_peer, bool expected)
{
	struct err e = ERR_INIT;

	s->expected_peers = expected ? s->expected_peers | expected_peer
				     : s->expected_peers & ~(unsigned)expected_peer;
	if (!s->expected_peers && s->worker_listener)
		stream_listener_close(TAKE_PTR(s->worker_listener));
	if (!expected || s->worker_listener || s->listener || !s->hub)
		return;
	if (swarm_listener_open(s, &s->worker_listener, &e) < 0)
		log_debug("cannot listen for connections from other nodes: %s", e.msg);
}
