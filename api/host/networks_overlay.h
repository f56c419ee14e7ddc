/*
 * The peers and services of an overlay network in `network inspect`.
 *
 * They come from this node's peer table. A node without endpoints in the network has no table and
 * shows neither, as in Docker.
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
	int64_t balancer; /* Docker's firewall mark; always 0 */
	LIST_OF(struct overlay_task_view) tasks;
};
extern const struct table overlay_service_view_table;

struct overlay_view {
	LIST_OF(struct overlay_node_view) peers;
	MAP_OF(struct overlay_service_view) services; /* standalone containers are under "" */
};
extern const struct table overlay_view_table;

#define OVERLAY_VIEW_FIELDS(T, peers, services)                          \
	FIELD_LIST(T, 0, peers, "Peers", FIELD_OMIT, overlay_node_view), \
		FIELD_MAP(T, 0, services, "Services", FIELD_OMIT, overlay_service_view)

/* Fills the zeroed `ret`, with services only if `verbose` is set. Free it with table_done(). */
void overlay_view_fill(struct engine *engine, const char *network, bool verbose,
		       struct overlay_view *ret);
