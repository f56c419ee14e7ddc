/*
 * The autoscaler's input and status, which exist only on the leader.
 */
#pragma once

#include "manager/controller/controller.h"
#include "model/value/autoscale.h"

/* Call after measures_put() for the task. Returns true if the controller now needs a step. */
bool controller_autoscale_measured(struct controller *controller, const struct store *store,
				   const struct task *t, int64_t now_ns);

/*
 * Fills `ret` with the result of the service's last evaluation; free it with table_done(). Returns
 * -ENOENT if there is no such service, -EINVAL if it is not autoscaled, or -EAGAIN if this leader
 * has not evaluated it yet.
 */
int controller_autoscale_view(const struct controller *controller, const struct store *store,
			      const char *ref, struct autoscale_view *ret, struct err *e);
