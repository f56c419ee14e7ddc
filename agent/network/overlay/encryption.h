/*
 * This node's end of the encrypted tunnels (net/overlay/transit.h), which is there while the node
 * has an encrypted overlay. For the other files of this room; agent/engine/engine_encryption.h is
 * its face.
 */
#pragma once

#include "agent/network/state/state.h"
#include "model/swarm/encryption.h"
#include "net/overlay/transit.h"

void encryption_open(struct networks *nets);
void encryption_close(struct networks *nets, uv_close_cb closed);
void encryption_free(struct encryption *c);

/* An overlay has come or is going, or the node's address has changed. */
void encryption_look(struct networks *nets);
/* Whether this node speaks it with any other. */
bool encryption_uses(const struct networks *nets, enum net_cipher cipher);
/* As keyring_cipher(), or why the kernel has not taken the keys. */
int encryption_with(const struct networks *nets, const char *node, struct err *e);
/* Adds the lines for `info`. */
void encryption_warnings(const struct networks *nets, struct strs *ret);
