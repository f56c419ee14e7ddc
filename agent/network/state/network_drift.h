/*
 * A check of the kernel state that belongs to one network. See net/kernel/drift.h.
 *
 * A module creates the check on the event loop, with copies of its inputs. A check that only
 * reports runs beside the network's other operations, so it may see a change half done. One that
 * repairs is created separately and runs alone in the network's queue. Only networks that are up
 * are checked.
 */
#pragma once

#include "agent/network/state/state.h"
#include "net/kernel/drift.h"

struct net_check {
	/* Runs on the thread pool, in the host's namespace. */
	int (*run)(struct net_check *c, const struct net_host *h, struct net_drift *d,
		   struct err *e);
	/*
	 * Runs on the event loop, even if `run` did not, and frees `c`. It may queue repairs that
	 * `run` has chosen but cannot perform, such as hostnet_reapply().
	 */
	void (*end)(struct net_check *c, struct engine_network_live *net);
};
