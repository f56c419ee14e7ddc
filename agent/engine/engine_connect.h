/*
 * Connecting containers to networks and disconnecting them, whether they run or not. A part of the
 * engine's face (engine.h), for the API.
 */
#pragma once

#include "agent/engine/engine.h"

/* `network` is a name, an id or its beginning. It and `asked` are read during the call. */
void engine_network_connect(struct engine *e, struct container *c, const char *network,
			    const struct endpoint_settings *asked, engine_done done, void *arg);
/* Also from a network that does not exist any more. */
void engine_network_disconnect(struct engine *e, struct container *c, const char *network,
			       engine_done done, void *arg);
