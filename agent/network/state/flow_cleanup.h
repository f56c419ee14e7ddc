/*
 * Deletes the tracked flows of removed endpoints, for many endpoints at a time.
 *
 * The kernel can find an address's flows only by scanning its whole connection tracking table,
 * which takes milliseconds even when that is empty. So one scan, a "pass", serves all waiting
 * endpoints, and a pause after it limits the passes to a small share of one CPU. An endpoint keeps
 * its addresses until its pass is over, because the pass would also delete a new owner's flows.
 */
#pragma once

#include "agent/network/state/state.h"

struct flow_cleanup_request {
	struct net_prefix ips[2]; /* IPv4 and IPv6; family 0 if none */
	/* Called later from the event loop, also after a failure, which is logged. */
	void (*done)(struct flow_cleanup_request *r);
	struct flow_cleanup_request *next;
};

/*
 * Queues a request, which must stay valid until its `done` is called. It does not wait for the end
 * of a pause if it is urgent, if a container waits in nets->waiters, or during shutdown.
 */
void flow_cleanup_add(struct networks *nets, struct flow_cleanup_request *r, bool urgent);
/* Makes the queued requests urgent. Call it when something starts to wait for them. */
void flow_cleanup_hurry(struct networks *nets);

/* Returns the length of the pause after a pass that took `cpu_ns` of CPU time. */
uint64_t flow_cleanup_pause_ms(int64_t cpu_ns);
