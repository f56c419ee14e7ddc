/*
 * What the top-level files of agent/network share.
 */
#pragma once

#include "agent/network/network.h"
#include "agent/network/state/state.h"

/* network_load.c: reads the stored networks and endpoints into memory. */
int network_store_load(struct networks *nets, struct err *e);

/* network_sweep.c: removes what an earlier daemon has left. Other operations wait for it. */
void network_sweep(struct networks *nets);
/* The ports that all containers publish now; free it. */
struct net_port *network_ports_copy(const struct networks *nets, size_t *ret_n);
/* All bridges, with copies of their strings in `texts`; free it. */
struct net_bridge *network_bridges_copy(struct networks *nets, struct strs *texts, size_t *ret_n);

/* network_rules.c: puts back firewall rules that others remove */
void network_rules_open(struct networks *nets);
void network_rules_close(struct networks *nets, uv_close_cb closed);
/* The hooks of the same names in struct networks_hooks. */
void network_rules_look(struct networks *nets);
void network_rules_renew(struct networks *nets);

/* network_warnings.c: looks for what `info` warns of. False: not now, ask again soon. */
bool network_look(struct networks *nets);
