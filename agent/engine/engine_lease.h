/*
 * How the engine reaches the managers for its single containers in overlays (model/swarm/lease.h).
 * A part of the engine's face (engine.h), for node.
 */
#pragma once

#include "agent/engine/engine.h"
#include "model/swarm/lease.h"

typedef void engine_leases_request(void *arg, const struct lease_requests *w);
/* This node is in a swarm, or (NULL) its agent stops: whoever waits gets -EAGAIN then. */
void engine_leases_attach(struct engine *e, engine_leases_request *ask, void *arg);

enum lease_session { LEASE_SESSION_NONE, LEASE_SESSION_TOO_OLD, LEASE_SESSION_OPEN };
void engine_leases_session(struct engine *e, enum lease_session state);
void engine_leases_update(struct engine *e, const struct lease_list *list);

/* The node has left its swarm: single containers that run are disconnected from its overlays. */
void engine_leases_end(struct engine *e);
