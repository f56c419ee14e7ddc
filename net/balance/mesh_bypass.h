/*
 * Forwards the routing mesh's IPv4 packets past its bridge.
 *
 * The bridge only connects the host's interface with the tunnel, but costs 5% of a packet's
 * time. Two BPF programs on its ports forward the common packets directly, and leave all others to
 * the bridge and its rules (mesh.c). They keep no state and run in the overlay's namespace, so the
 * host's firewall sees every packet. The mesh also works without them. Internal to net.
 */
#pragma once

#include "net/overlay/segment.h"

/*
 * Attaches or atomically replaces the programs in the mesh's overlay `seg`, for the node `number`.
 * They stay when the daemon exits. If a device is replaced or the node's number changes, they leave
 * all packets to the bridge until the next call.
 */
int mesh_bypass_install(const struct segment *seg, uint32_t number, struct err *e);
