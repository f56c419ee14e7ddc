/*
 * Declarations shared by the top-level files of agent/network.
 *
 * These files work across all networks and may call every module. The modules never include this
 * header; they call up through struct networks_hooks.
 */
#pragma once

#include "agent/network/network.h"
#include "agent/network/state/state.h"

/* Reads the stored networks and endpoints into memory. Blocks. */
int network_store_load(struct networks *nets, struct err *e);

/* Starts removing what a previous daemon left behind. All other operations wait for it. */
void network_sweep(struct networks *nets);
/* Returns the ports that all containers currently publish. The caller frees the array. */
struct net_port *network_ports_copy(const struct networks *nets, size_t *ret_n);

/* Starts and stops watching for firewall rules that other programs remove. */
void network_rules_open(struct networks *nets);
void network_rules_close(struct networks *nets, uv_close_cb closed);
/*
 * Rewrites our table if nft has failed, and adds the bridges to firewalld again if that has. Checks
 * the firewall again when the swarm has gained its second node, or lost it.
 */
void network_rules_retry(struct networks *nets);
/* These implement the hooks of the same names in struct networks_hooks. */
void network_rules_schedule(struct networks *nets);
void network_rules_renew(struct networks *nets);
/* Lets the host's firewall decide on published ports, until the host reboots without one. */
void network_rules_firewall_found(struct networks *nets);

/* Deletes the conntrack entries of flows that began while the firewall rules were missing. */
void network_flows_forget(struct networks *nets);

/* Starts and stops repairing the kernel state that other programs change. */
void network_reconcile_open(struct networks *nets);
void network_reconcile_close(struct networks *nets, uv_close_cb closed);
/* Schedules a check of one network, as networks_hooks.check, or a thorough one of all. */
void network_reconcile(struct engine_network_live *net);
void network_reconcile_all(struct networks *nets);
/* Schedules the periodic checks of the networks in use, and now and then of all. */
void network_reconcile_period(struct networks *nets);
/* Appends the warnings of `info` about repairs that fail or do not last. */
void network_reconcile_warnings(const struct networks *nets, struct strs *ret);

/* Starts and stops maintaining the forward guard and the kernel's limits. */
void network_maintenance_open(struct networks *nets);
void network_maintenance_close(struct networks *nets, uv_close_cb closed);
/* Updates both. Set `rules_changed` if another program may have changed its firewall rules. */
void network_maintain(struct networks *nets, bool rules_changed);

/* Starts the checks behind the warnings of `info`. Returns false if it must be retried later. */
bool network_warnings_refresh(struct networks *nets);
