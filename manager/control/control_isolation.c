/*
 * Sets task_spec.isolated. See control_isolation.h.
 */
#include "manager/control/control_isolation.h"

#include "manager/access/policy.h"

static void isolation_decide(struct control *c, const struct service_spec *old,
			     struct service_spec *spec)
{
	struct err why = ERR_INIT;

	spec->task.isolated = policy_isolates(c->token, old, spec);
	if (!spec->task.isolated ||
	    control_feature_need(c, FEATURE_ISOLATED_TASKS, "isolating a service without networks",
				 &why) == 0)
		return;
	spec->task.isolated = false;
	(void)err_wrap(&why, "the tasks of %s join the network bridge", spec->name);
	strs_add(&c->answer->warnings, why.msg);
}

void control_isolation_update(struct control *c, const struct service_spec *old,
			      struct service_spec *spec)
{
	spec->task.isolated = old && old->task.isolated;
	isolation_decide(c, old, spec);
}

void control_isolation_roll_back(struct control *c, const struct service_spec *current,
				 struct service_spec *previous)
{
	isolation_decide(c, current, previous);
}
