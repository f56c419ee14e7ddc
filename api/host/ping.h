/*
 * GET and HEAD /_ping.
 *
 * This is every client's first request. The daemon supplies its status through a synchronous
 * callback, so the response never waits.
 */
#pragma once

#include <stdbool.h>

struct api_router;

struct api_ping_info {
	const char *swarm; /* "inactive", "pending", "error", "locked", "active/manager", ... */
	const char *builder_version; /* "1" means the classic builder */
	bool experimental;
};

struct api_ping {
	/* Fills in the current status. The strings must be static. */
	void (*info)(struct api_ping_info *ret, void *data);
	void *data;
};

/* Registers the routes. `ping` must outlive the router. */
void api_ping_add(struct api_router *r, struct api_ping *ping);
