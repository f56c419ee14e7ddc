/*
 * The API's audit log: recording answered requests, and GET /audit.
 *
 * The leader records writes to the store itself. This module records every other request that
 * belongs in the log, in local files, and replicates those records while the node is a manager.
 */
#pragma once

#include "api/router.h"

struct api_audit;
struct manager;

struct api_audit_config {
	uv_loop_t *loop;
	struct api_router *router; /* must outlive the log */
	const char *data_root;
	/* Returns this node's ID, or NULL outside a swarm. */
	const char *(*node)(void *arg);
	void *arg;
};

/* Starts recording the router's requests. It touches no file until the first record. */
struct api_audit *api_audit_new(const struct api_audit_config *config);
/* Records the pending counts and stops. The event loop frees `a`, which may be NULL. */
void api_audit_close(struct api_audit *a);
/* Call with this node's manager once it has started, and with NULL before it closes. */
void api_audit_manager(struct api_audit *a, struct manager *m);

/* Registers GET /audit. */
void api_audit_add(struct api_router *r, struct api_audit *a);
