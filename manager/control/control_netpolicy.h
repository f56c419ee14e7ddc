/*
 * Refuses network policies that could not be enforced, and warns about surprising ones.
 */
#pragma once

#include "manager/control/control.h"

/*
 * Checks a spec whose networks are resolved and whose isolation is decided. `old` is the spec that
 * it replaces, or NULL. Returns 0 or -EINVAL.
 */
int control_netpolicy_check(struct control *c, const struct service_spec *old,
			    const struct service_spec *spec, struct err *e);
