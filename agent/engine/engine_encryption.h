/*
 * The engine's side of encrypted overlays (model/swarm/encryption.h). Called by node and by the
 * worker's runner, on the loop.
 */
#pragma once

#include "model/swarm/encryption.h"

struct engine;

/* `changed` is called when the managers should hear of this node's end again. */
void engine_encryption_attach(struct engine *e, void (*changed)(void *arg), void *arg);
/* The daemon forgets the keys. The kernel keeps them while there is an encrypted overlay. */
void engine_encryption_detach(struct engine *e);

/* This node's end, which may be empty; NULL while it is not known. Valid during this turn. */
const struct tunnel_end *engine_encryption_end(struct engine *e);
void engine_encryption_keys(struct engine *e, const struct session_keys *keys);
/* Whether containers can start in it. -EINPROGRESS: keys are to come. -EAGAIN: a fault is told. */
int engine_encryption_ready(struct engine *e, const char *network, struct err *err);
