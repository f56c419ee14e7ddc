/*
 * Connecting containers to networks and disconnecting them, whether they run or not, and who else
 * is there. A part of the engine's face (engine.h), for the API.
 */
#pragma once

#include "agent/engine/engine.h"

/* `network` is a name, an id or its beginning. It and `asked` are read during the call. */
void engine_network_connect(struct engine *e, struct container *c, const char *network,
			    const struct endpoint_settings *asked, engine_done done, void *arg);
/* Also from a network that does not exist any more. */
void engine_network_disconnect(struct engine *e, struct container *c, const char *network,
			       engine_done done, void *arg);
/* Removes one of its links in the network "bridge". -ENOENT: none has this alias. */
void engine_container_unlink(struct engine *e, struct container *c, const char *alias,
			     engine_done done, void *arg);

/* The entries of this node's table of an overlay, lent until the next turn. Free the array. */
const struct session_peer **engine_overlay_entries(struct engine *e, const char *id, size_t *ret_n);
/* The ports that a service publishes through the mesh, lent as well; NULL: none. */
const struct session_frontend *engine_mesh_frontend(struct engine *e, const char *service);
