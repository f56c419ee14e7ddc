/*
 * Enforces network policies on this node.
 *
 * A task with a policy has a filter, and an overlay in which any task of the swarm has one has a
 * source guard (net/policy). Every operation that adds a peer or an endpoint first writes those
 * that are out of date, as its policy_work. See net/policy/README.md.
 */
#pragma once

#include "agent/network/state/state.h"

/* Takes the container's policy, and notes that its endpoints may have changed. */
void policy_sandbox_update(struct net_sandbox *sandbox, const struct container *c);
void policy_sandbox_free(struct net_sandbox *sandbox);
/* Queues a write of the sandbox's filter and of the guards of its overlays. */
void policy_sandbox_sync(struct net_sandbox *sandbox);
/* Queues the writes that have failed again. */
void policy_retry(struct networks *nets);

/* Reports that an entry of the overlay's table was added or is being removed. */
void policy_entry_changed(struct engine_network_live *net, const struct session_peer *p,
			  bool added);
/* Notes that the overlay's namespace may have lost its guard, or may have a previous daemon's. */
void policy_guard_invalidate(struct engine_network_live *net);
/* Returns whether the kernel should have a guard in the overlay by now. */
bool policy_guard_is_written(const struct engine_network_live *net);
/* Call after the overlay's table is freed. */
void policy_guard_free(struct engine_network_live *net);

/*
 * Collects the pending writes of a network and of a sandbox, which may be NULL. Returns NULL if
 * there are none, which the other two functions accept.
 */
struct policy_work *policy_work_begin(struct engine_network_live *net, struct net_sandbox *sandbox);
/* Runs on the thread pool. */
int policy_work_run(struct policy_work *w, const struct net_host *h, struct err *e);
/* Frees `w`, whether or not it has run. */
void policy_work_end(struct policy_work *w);
