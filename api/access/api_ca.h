/*
 * The swarm's API CA, which is created when a certificate is first needed.
 */
#pragma once

#include "manager/manager.h"

/* Returns the API CA, or NULL if the swarm has none yet. */
const struct api_ca *api_ca_get(const struct store *s);
/*
 * Generates a CA and has the leader store it. An existing CA is kept, unless `replacer` names the
 * caller who wants it replaced. The manager must be readable. It calls `done` and returns a handle
 * as manager_control() does.
 */
struct manager_call *api_ca_create(struct manager *m, struct caller *replacer, control_done done,
				   void *arg);
