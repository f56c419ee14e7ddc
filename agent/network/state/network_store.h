/*
 * The database of networks and endpoints.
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
/* A setting by its key. `ret` gets "" if there is none. */
int network_store_set(struct networks *nets, const char *key, const char *value, struct err *e);
int network_store_get(struct networks *nets, const char *key, struct buf *ret, struct err *e);

/* Stores this node's end of the tunnels for the next start. */
int networks_data_keep(struct networks *nets, struct err *e);
/* Restores what networks_data_keep() stored. */
int networks_data_read(struct networks *nets, struct err *e);
