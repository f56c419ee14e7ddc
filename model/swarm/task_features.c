/*
 * Finds the settings that need a feature level. See task_features.h.
 */
#include "model/swarm/task_features.h"

#include <string.h>

#include "base/mem.h"
#include "base/template/template.h"
#include "model/swarm/swap.h"
#include "model/value/features.h"
#include "model/value/labels.h"

static bool spec_has_conditions(const struct container_spec *c)
{
	STRS_EACH (variable, &c->env)
		if (template_has_conditions(variable))
			return true;
	LIST_EACH (m, &c->mounts)
		if (template_has_conditions(str_or_empty(m->source)))
			return true;
	return template_has_conditions(str_or_empty(c->hostname));
}

const char *task_spec_newer_option(const struct task_spec *spec)
{
	if (swap_is_set(spec))
		return "a service with swap settings";
	if (!spec->container)
		return NULL;
	LIST_EACH (m, &spec->container->mounts)
		if (strcmp(str_or_empty(m->type), "image") == 0)
			return "a mount of type image";
	return spec_has_conditions(spec->container) ? "{{if}} in a template" : NULL;
}

static uint32_t fields_feature_level(const struct task_spec *spec)
{
	if (spec->isolated && !spec->was_bridged && !spec->networks.n)
		return FEATURE_ISOLATED_TASKS;
	if (spec->container)
		LIST_EACH (m, &spec->container->mounts)
			if (m->owner)
				return FEATURE_ACCESS;
	return task_spec_newer_option(spec) ? FEATURE_TASK_OPTIONS : 0;
}

uint32_t task_spec_feature_level(const struct task_spec *spec)
{
	uint32_t level = fields_feature_level(spec);

	for (const struct label *l = label_table; spec->container && l->name; l++)
		if (l->node_level > level && label_is_active(l, &spec->container->labels))
			level = l->node_level;
	return level;
}
