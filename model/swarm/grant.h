/*
 * Grants: the named exceptions of a token that is limited to stacks.
 *
 * A grant is "NAME" or "NAME=VALUE", such as "exec", "publish=8000-8100" or "network=proxy".
 */
#pragma once

#include "model/swarm/access.h"

/* Validates a token's stacks and grants against its role. Returns 0 or -EINVAL. */
int grants_check(const struct access_token_spec *spec, struct err *e);
