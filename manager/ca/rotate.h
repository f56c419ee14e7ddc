/*
 * Decides what CAConfig means for the swarm's root.
 *
 * A request can start a rotation, replace or cancel the one in progress, or move the root's key
 * between the store and an external CA. These functions change a private copy of the cluster object
 * and may take tens of milliseconds, so they suit the thread pool.
 */
#pragma once

#include "model/swarm/cluster.h"

/*
 * Applies c->spec.ca to the root key and the rotation of `c`, and removes the wanted certificate
 * and key from the spec. If none is wanted and `force` is set, a new root is generated. A new
 * rotation lacks `cross` if only an external CA has the current root's key. Returns 0 or -EINVAL.
 */
int rotate_plan(struct cluster *c, bool force, int64_t now_ns, struct err *e);
/* Checks that certificates issued with the issuer's key would be accepted by all nodes. */
int rotate_check(const struct cluster *c, int64_t now_ns, struct err *e);
/*
 * Gives a new swarm its root and join tokens according to c->spec.ca. A wanted root without a key
 * becomes the next root, because the first node needs a certificate to reach an external CA.
 */
int rotate_first(struct cluster *c, int64_t now_ns, struct err *e);
/* Replaces the CA and the join tokens of `c` with newly generated ones. */
int rotate_reset(struct cluster *c, int64_t now_ns, struct err *e);
