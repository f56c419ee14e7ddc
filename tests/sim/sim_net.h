/*
 * The simulated network between managers.
 *
 * It delays, drops, duplicates, reorders and splits messages, and can be partitioned. A message in
 * flight is lost if its recipient crashes.
 */
#pragma once

#include "manager/raft/raft_node.h"
#include "sim/sim.h"

struct sim_net {
	struct sim *sim;
	unsigned delay_us;  /* maximum latency; 20 times as much for one message in 50 */
	unsigned loss;      /* percent */
	unsigned duplicate; /* percent */
	unsigned chop;      /* percentage of AppendEntries that are split into single entries */
	bool cut[SIM_NODES][SIM_NODES]; /* indexed by sender, then recipient */
};

struct sim_net *sim_net_new(struct sim *s);
void sim_net_free(struct sim_net *net);
/* Ends loss, duplication and partitions, and restores low latency. */
void sim_net_heal(struct sim_net *net);
/* Returns the Raft transport for a node. */
struct raft_transport sim_net_transport(struct sim_node *from);
