/*
 * Handing the swarm's unlock key to a new manager.
 */
#pragma once

#include "model/swarm/cluster.h"

/*
 * Returns a copy of the unlock key in locked memory, which is empty without autolock, and the
 * version of `c`. The caller frees the key.
 */
void autolock_key_copy(const struct cluster *c, struct bytes *ret_key, uint64_t *ret_version);
