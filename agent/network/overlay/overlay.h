/*
 * Overlay networks on this host.
 */
#pragma once

#include "agent/network/overlay/overlay_table.h"

/* overlay.c */
/* Overlays, the routing mesh's among them: by id, and one after the other from NULL on. */
struct engine_network_live *overlay_find(const struct networks *nets, const char *id);
struct engine_network_live *overlay_next(const struct networks *nets,
					 struct engine_network_live *net);
bool overlay_is_here(const struct networks *nets, const struct session_peer *task);
/* Whether a tunnel can lead from here to that entry's node. */
bool overlay_is_in_reach(const struct networks *nets, const struct session_peer *p);
/*
 * An endpoint was removed. After the last one, a network that the managers no longer name is
 * removed.
 */
void overlay_settle(struct engine_network_live *net);
struct net_op *overlay_raise_op(struct engine_network_live *net);

/* overlay_receive.c */
/* Applies or defers an update. Returns -ESTALE as engine_overlay_peers() does. */
int overlay_receive(struct engine_network_live *net, const struct session_peers *m);
void overlay_deferred_drop(struct engine_network_live *net);

/* overlay_keep.c */
/* Journals an update that was just applied, and schedules a write of the table. */
void overlay_keep_update(struct engine_network_live *net, const struct session_peers *m);
void overlay_keep_all(struct networks *nets);
void overlay_keep_drop(struct engine_network_live *net);
/* Blocks, so only at the start. */
void overlay_keep_load(struct engine_network_live *net);

/* overlay_sync.c */
/* Tells the kernel of a change of the table, whose lists it takes. */
void overlay_tell(struct engine_network_live *net, struct overlay_delta *d);
/* The same for what has changed in its balancer alone. */
void overlay_sync(struct engine_network_live *net);
