/*
 * Status reporting of the autoscaler, which only the leader can provide.
 */
#pragma once

#include "manager/controller/controller.h"

/*
 * Fills `ret` with the result of the service's last evaluation; free it with table_done(). Returns
 * -ENOENT if there is no such service, -EINVAL if it is not autoscaled, or -EAGAIN if this leader
 * has not evaluated it yet.
 */
int controller_autoscale_view(const struct controller *controller, const struct store *store,
			      const char *ref, struct autoscale_view *ret, struct err *e);
