/*
 * This node's part of the routing mesh (net/balance/mesh.h). The mesh is an overlay that no list
 * shows and no container is in. It has its table from the managers like any other, and devices only
 * while a service publishes a port. Called by the rest of agent/network.
 */
#pragma once

#include "agent/network/state/state.h"
#include "net/balance/balance.h"

/* Before the stored tables are read. */
void mesh_open(struct networks *nets);
void mesh_free(struct networks *nets);
struct engine_network_live *mesh_network(const struct networks *nets);

/* At the start: whether what an earlier daemon has made of it is to stay. */
bool mesh_inherit(struct networks *nets);
/* An entry has come into its table, or leaves it. */
void mesh_entry_changed(struct networks *nets, const struct session_peer *p, bool comes);
/* Makes or removes its devices, as its table says by now. */
void mesh_settle(struct networks *nets);
/* Tries again what has failed, ports that other programs had among it. */
void mesh_again(struct networks *nets);

/* A running container's default route leads elsewhere now, or it has begun to listen. */
void mesh_sandbox_changed(struct net_sandbox *sandbox);
/* Another program has removed rules of ours, or (!surely) may have. */
void mesh_rules_lost(struct networks *nets, bool surely);

/* Where a task of this node takes connections now. The engine knows that before the managers. */
bool mesh_task_address(struct networks *nets, const char *task, uint8_t family, struct net_ip *ret);
struct net_service_port mesh_port_of(const struct port_config *p);
/* The sentence that says who else has the port on this node, or NULL. */
const char *mesh_port_refusal(const struct networks *nets, const struct net_service_port *p);
/* The name of the service that holds a port which is in the way of this one, or NULL. */
const char *mesh_port_holder(const struct networks *nets, const struct net_port *p);

/* Adds what `info` says of ports that do not answer on this node. */
void mesh_warnings(const struct networks *nets, struct strs *ret);
