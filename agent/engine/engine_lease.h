/*
 * Overlay addresses for standalone containers.
 *
 * The node layer uses this part of the engine's public interface (engine.h) to carry lease requests
 * to the managers and their responses back. See model/swarm/lease.h.
 */
#pragma once

#include "agent/engine/engine.h"
#include "model/swarm/lease.h"

typedef void engine_leases_request(void *arg, const struct lease_requests *w);
/* Sets the function that sends requests. NULL detaches, and fails waiting requests with -EAGAIN. */
void engine_leases_attach(struct engine *engine, engine_leases_request *send, void *arg);

enum lease_session { LEASE_SESSION_NONE, LEASE_SESSION_TOO_OLD, LEASE_SESSION_OPEN };
void engine_leases_session(struct engine *engine, enum lease_session state);
void engine_leases_update(struct engine *engine, const struct lease_list *list);

/*
 * Disconnects running standalone containers from all overlays, after the node has left its swarm.
 */
void engine_leases_end(struct engine *engine);
