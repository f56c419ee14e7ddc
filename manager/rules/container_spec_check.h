/*
 * Validation of a service's ContainerSpec, as far as it does not depend on a node.
 *
 * An invalid spec is rejected once, before it is stored, instead of failing in every task.
 */
#pragma once

#include "model/swarm/service.h"

/* Returns 0, -EINVAL, or -ENOSYS with the name of an unimplemented feature. */
int container_spec_check(const struct container_spec *s, struct err *e);
