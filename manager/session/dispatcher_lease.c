/*
 * Relays leases (model/swarm/lease.h) between an agent and the leader.
 *
 * The agent's requests are forwarded under its session's node ID, and it is sent the leases that
 * the store has for that node.
 */
#include <string.h>

#include "base/mem.h"
#include "manager/session/dispatcher_impl.h"

static void requests_stored(void *arg, int status, const struct control_answer *answer,
			    const struct err *e)
{
	struct session *s = arg;

	(void)answer;
	(void)e;
	s->leases.call = NULL;
	if (status < 0 && status != -ENOSYS)
		return; /* the agent will retry */
	s->leases.too_early = status == -ENOSYS;
	s->leases.completed = s->leases.requested;
	session_schedule(s, DUE_LEASES);
}

/*
 * Ignores requests while one is pending. The response's sequence number tells the agent to resend.
 */
void session_leases_read(struct session *s, const struct frame_view *f)
{
	struct control_request r = {.op = CONTROL_NODE_LEASES, .id = s->node};

	if (!session_is_open(s) || s->leases.call)
		return;
	if (tlv_read(&lease_requests_table, f->payload, f->len, &r.requests, NULL) < 0 ||
	    lease_requests_check(&r.requests, NULL) < 0) {
		stream_close(s->stream, -EPROTO, "malformed message");
	} else {
		s->leases.requested = r.requests.sequence;
		s->leases.call = manager_control(s->dispatcher->manager, &r, requests_stored, s);
	}
	table_done(&lease_requests_table, &r.requests);
}

void session_lease_changed(struct dispatcher *d, const struct lease *l)
{
	session_schedule(session_find_open(d, l->node), DUE_LEASES);
}

/*
 * A lease waits for its network's table, so that the container can reach its peers from the start.
 */
static bool lease_awaits_table(const struct session *s, const struct lease *l)
{
	const struct session_net *n = NULL;

	if (l->addresses.n)
		HASH_FIND_STR(s->nets, l->network, n);
	return n && n->version < MIN_OF(l->o.version.index,
					netmap_version(s->dispatcher->netmap, n->id));
}

void session_leases_send(struct session *s)
{
	struct lease_list list = {.sequence = s->leases.completed,
				  .too_early = s->leases.too_early};
	const struct lease *l;
	struct store_walk w;

	if (!(s->due & DUE_LEASES))
		return;
	store_walk_node_leases(&w, manager_store(s->dispatcher->manager), s->node);
	while ((l = store_walk_next(&w)) && !lease_awaits_table(s, l))
		*LIST_ADD(&list.all) = *l; /* borrowed */
	if (!l) {
		s->due &= ~(unsigned)DUE_LEASES;
		session_send(s, SESSION_LEASES, &lease_list_table, &list);
	}
	free(list.all.v);
}
