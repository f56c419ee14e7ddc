/*
 * What `network inspect` shows of an overlay beyond this host, from the node's table of it. A node
 * that has nothing in the network has no table, and shows none of this, as with docker.
 */
#pragma once

#include "agent/engine/engine.h"

struct overlay_node_view {
	char *name;
	char *ip;
};
extern const struct table overlay_node_view_table;

struct overlay_task_view {
	char *name;
	char *endpoint;
	char *ip;
	struct strmap info;
};

struct overlay_service_view {
	char *vip;
	struct strs ports;
	int64_t balancer; /* docker's firewall mark: there is none here */
	LIST_OF(struct overlay_task_view) tasks;
};
extern const struct table overlay_service_view_table;

struct overlay_view {
	LIST_OF(struct overlay_node_view) peers;
	MAP_OF(struct overlay_service_view) services; /* single containers are under "" */
};
extern const struct table overlay_view_table;

#define OVERLAY_VIEW_FIELDS(T, peers, services)                          \
	FIELD_LIST(T, 0, peers, "Peers", FIELD_OMIT, overlay_node_view), \
		FIELD_MAP(T, 0, services, "Services", FIELD_OMIT, overlay_service_view)

/* Fills the zeroed `ret`; services only if `verbose`. */
void overlay_view_fill(struct engine *e, const char *network, bool verbose,
		       struct overlay_view *ret);
