/*
 * The database of networks and endpoints (networks.db).
 *
 * Writes happen on the event loop and are not synced; callers that need durability call db_sync().
 * Failed deletions are logged.
 */
#pragma once

#include "agent/network/state/state.h"

/* An endpoint as it is stored. */
struct endpoint_row {
	char *container;
	char *network;
	int64_t index;
	bool hidden;
	bool gateway;
	char *ip4;
	char *ip6;
	char *mac;
	char *ifname;
};
extern const struct table endpoint_row_table;

int network_store_open(struct networks *nets, struct err *e);
int network_store_put(struct engine_network_live *net, struct err *e);
void network_store_delete(struct engine_network_live *net);
int network_store_put_endpoint(const struct net_ep *ep, struct err *e);
void network_store_delete_endpoint(struct networks *nets, const char *id);
/* These write and read a setting. Reading appends nothing to `ret` if the key does not exist. */
int network_store_set(struct networks *nets, const char *key, const char *value, struct err *e);
int network_store_get(struct networks *nets, const char *key, struct buf *ret, struct err *e);

/* Stores this node's ID and its data path address and port for the next start. */
int networks_data_save(struct networks *nets, struct err *e);
/* Restores what networks_data_save() stored. */
int networks_data_read(struct networks *nets, struct err *e);
