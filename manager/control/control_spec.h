/*
 * Validates and normalises the service spec of a request, and warns about doubtful settings.
 */
#pragma once

#include "manager/control/control.h"

/* Validates a spec and normalises it for storage. `self` is the service's ID, for an update. */
int control_spec_prepare(struct control *c, struct service_spec *spec, const char *self,
			 struct err *e);
/*
 * Checks that a prepared spec may be stored: its size, its network policy, the protection of its
 * volumes and the features that it needs. `old` is the service to update, or NULL for a new one.
 */
int control_spec_admit(struct control *c, const struct service *old,
		       const struct service_spec *spec, struct err *e);
/* Warns about valid settings that have no effect or can stall an update. */
void control_spec_warn(const struct service_spec *spec, struct strs *warnings);
