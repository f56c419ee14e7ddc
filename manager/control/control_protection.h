/*
 * The checks that backups and standby copies add to requests for services.
 */
#pragma once

#include "manager/control/control.h"

/* Validates a spec that is valid otherwise, and adds warnings. `old` is NULL for a new service. */
int control_protection_check(struct control *c, const struct service *old,
			     const struct service_spec *spec, struct err *e);
