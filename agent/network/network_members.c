/*
 * See network_members.h.
 */
#include "agent/network/network_members.h"

#include <string.h>

#include "base/log.h"

bool hostnet_has_members(const struct engine_network_live *net)
{
	return net->pub.borrowed;
}

bool box_is_member(const struct net_box *box)
{
	LIST_EACH (ep, &box->eps)
		if (hostnet_has_members((*ep)->net))
			return true;
	return false;
}

static void guest_add(const struct net_ep *ep, struct net_members *ret)
{
	for (size_t at = 0; at < ARRAY_LEN(ep->ip); at++) {
		struct net_guest guest = {.ip = ep->ip[at].ip};

		memcpy(guest.bridge, ep->net->settings.device, sizeof guest.bridge);
		if (guest.ip.family)
			*LIST_ADD(&ret->guests) = guest;
	}
}

void network_members_copy(struct networks *nets, struct net_members *ret)
{
	*ret = (struct net_members){0};
	for (const struct net_box *box = nets->boxes; box; box = box->hh.next) {
		LIST_EACH (ep, &box->eps) {
			if ((*ep)->net->pub.borrowed)
				guest_add(*ep, ret);
		}
	}
}

struct members_sync {
	struct net_op op;
	struct net_members members;
	engine_done done;
	void *arg;
};

static void members_fill(struct net_op *op)
{
	struct members_sync *s = container_of(op, struct members_sync, op);

	network_members_copy(op->nets, &s->members);
}

static void members_run(struct net_op *op)
{
	const struct members_sync *s = container_of(op, struct members_sync, op);

	op->job.status = net_members_set(&op->host, &s->members, &op->job.err);
}

static void members_end(struct net_op *op)
{
	struct members_sync *s = container_of(op, struct members_sync, op);

	if (s->done)
		s->done(s->arg, op->job.status, op->job.status < 0 ? &op->job.err : NULL);
	else if (op->job.status < 0)
		log_warn("networks: %s", err_text(&op->job.err));
	net_members_done(&s->members);
	free(s);
}

void network_members_sync(struct networks *nets, engine_done done, void *arg)
{
	struct members_sync *s = xcalloc(1, sizeof *s);

	s->done = done;
	s->arg = arg;
	s->op.fill = members_fill;
	s->op.run = members_run;
	s->op.end = members_end;
	/* An older copy must not overtake a newer: they take turns in the host network's queue. */
	s->op.alone = true;
	net_op_start(nets, hostnet_by_name(nets, "host"), &s->op);
}
