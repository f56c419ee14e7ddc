/*
 * The queue of blocking operations of a network.
 */
#pragma once

#include "agent/engine/job.h"
#include "agent/network/state/state.h"

/*
 * Something that blocks, on one network. Operations of a network begin in the order of the
 * requests. One that is `alone` has the network for itself. Without `net` it waits for nothing.
 */
struct net_op {
	struct job job;
	struct networks *nets;
	struct engine_network_live *net;
	struct net_host host; /* as it was when the operation was started */
	bool alone;
	bool aside; /* it keeps its network from being freed, and has no place in its queue */
	void (*fill)(struct net_op *op); /* on the loop, right before; may be NULL */
	void (*run)(struct net_op *op);  /* on the pool; sets job.status and job.err */
	void (*end)(struct net_op *op);  /* on the loop; it owns the operation again */
	struct net_op *next;
};
void net_op_start(struct networks *nets, struct engine_network_live *net, struct net_op *op);
/*
 * The same for one that has all networks for itself. It begins when those under way have ended, and
 * whatever comes meanwhile waits for its end. Not while there is another (nets->first_op).
 */
void net_op_start_first(struct networks *nets, struct net_op *op);

/* Answers from the loop, not from within the call. `e` is copied. */
void network_reply(struct networks *nets, engine_done done, void *arg, int status,
		   const struct err *e);
