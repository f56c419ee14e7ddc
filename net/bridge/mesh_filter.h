/*
 * Filters the packets on the routing mesh's interface (net/balance/mesh.h).
 *
 * Each base chain slows down every packet of the host, so these rules share those of the `inet`
 * table. They do not depend on the mesh's state, and exist even without a mesh. Internal to net.
 */
#pragma once

#include "base/buf.h"

#define MESH_DEVICE "mesh-%s" /* the interface's name, from the daemon's tag */
#define MARK_MESH 0x73680002u /* on an exit node, marks packets from and to an entry node */
#define MESH_CLAMP_MSS "tcp flags & syn == syn tcp option maxseg size set rt mtu"

/*
 * Appends the rules to a script for the `inet` table, at the end of its chains `prerouting` and
 * `forward`. The chains `from_mesh` and `to_mesh` must be empty.
 */
void mesh_filter_rules(struct buf *s, const char *tag);
