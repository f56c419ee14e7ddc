/*
 * Keeping the tasks of scoped tokens off the network "bridge".
 *
 * A task without networks joins "bridge", where it reaches every other member. A scoped token needs
 * a grant for that, so without one the leader sets task_spec.isolated. Nodes before
 * FEATURE_ISOLATED_TASKS ignore that field and still run such tasks, so that an upgrade stops none.
 */
#pragma once

#include "manager/control/control.h"

/*
 * Prepares `spec`, which creates a service or replaces `old`. Isolation carries over from `old`, so
 * that an admin's later update does not lift it.
 */
void control_isolation_update(struct control *c, const struct service_spec *old,
			      struct service_spec *spec);
/* Prepares a rollback from `current`, so that a token cannot return to "bridge" with it. */
void control_isolation_roll_back(struct control *c, const struct service_spec *current,
				 struct service_spec *previous);
