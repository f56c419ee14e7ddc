/*
 * Finds conditions in a task specification. See task_conditions.h.
 */
#include "model/swarm/task_conditions.h"

#include "base/mem.h"
#include "base/template/template.h"

bool task_spec_has_conditions(const struct task_spec *spec)
{
	const struct container_spec *c = spec->container;

	if (!c)
		return false;
	STRS_EACH (variable, &c->env)
		if (template_has_conditions(variable))
			return true;
	LIST_EACH (m, &c->mounts)
		if (template_has_conditions(str_or_empty(m->source)))
			return true;
	return template_has_conditions(str_or_empty(c->hostname));
}
