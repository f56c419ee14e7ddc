/*
 * Keeps the kernel's tunnel filter (net/overlay/tunnel_filter.h) in step with the overlays' tables.
 *
 * A node may send to this one while any table names it. All overlays share one filter, and the
 * operation that adds a peer to an overlay first brings the filter up to date. So no connection is
 * sent to a node whose replies would be dropped.
 */
#pragma once

#include "agent/network/state/state.h"
#include "net/kernel/drift.h"
#include "net/overlay/tunnel_filter.h"

/* Counts the sources of a table entry that arrives (`comes`) or is removed. */
void tunnel_filter_entry(struct networks *nets, const struct session_peer *p, bool added);
/* Returns whether an entry of any table has this source. */
bool tunnel_filter_admits(const struct networks *nets, const struct net_ip *ip);
/* Returns whether the kernel's filter diverts probes (net/overlay/tunnel_probe.h). */
bool tunnel_filter_diverts(const struct networks *nets);

/* One version of the filter, as part of an operation. A zeroed one does nothing. */
struct tunnel_filter_work {
	struct networks *nets;
	struct tunnel_filter *of;
	uint64_t version;
	struct net_tunnel_filter filter;
	/* If not empty, the last versions up to `version`; `filter` then has no sources. */
	LIST_OF(struct net_tunnel_change) log;
	bool ran;
	struct err err;
};

/* Prepares the work on the event loop, unless the kernel is known to be up to date. */
void tunnel_filter_begin(struct networks *nets, struct tunnel_filter_work *ret);
/* Writes the filter, on the thread pool. A failure does not stop the overlay; `info` reports it. */
void tunnel_filter_run(struct tunnel_filter_work *w, const struct net_host *h);
void tunnel_filter_end(struct tunnel_filter_work *w);
/* Updates the filter in an operation of its own, for changes that reach no overlay's devices. */
void tunnel_filter_sync(struct networks *nets);

/* Prepares a drift check. Only one overlay gets one, because all share the filter. */
void tunnel_filter_check_begin(const struct engine_network_live *net,
			       struct tunnel_filter_work *ret);
/* Runs it on the thread pool. Finish it with tunnel_filter_end(). */
void tunnel_filter_check(struct tunnel_filter_work *w, const struct net_host *h,
			 struct net_drift *d);

void tunnel_filter_warnings(const struct networks *nets, struct strs *ret);
