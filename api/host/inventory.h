/*
 * The JSON of GET /system/df and GET /volumes, for a local request or for a manager.
 */
#pragma once

#include "agent/engine/engine.h"
#include "base/http/http_server.h"

/* Receives a response, and must call its `done`; or NULL and the error. */
typedef void (*inventory_ready)(void *arg, const struct http_pull *json, const struct err *e);

/* These call `ready` once, possibly before they return. */
void inventory_disk_usage(struct engine *engine, const struct strs *types, int minor, bool verbose,
			  inventory_ready ready, void *arg);
void inventory_volumes(struct engine *engine, const char *filters, inventory_ready ready,
		       void *arg);

/* Appends the values of the query parameter "type". */
void inventory_types(const struct http_query *query, struct strs *ret);
