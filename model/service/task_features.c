/*
 * Finds the settings that need a feature level. See task_features.h.
 */
#include "model/service/task_features.h"

#include <string.h>

#include "base/mem.h"
#include "base/template/template.h"
#include "model/service/mount.h"
#include "model/service/swap.h"
#include "model/service/tmpfs.h"
#include "model/value/features.h"
#include "model/value/labels.h"

uint32_t template_text_level(const char *text)
{
	static const char *const structs[] = {".", ".Service", ".Node", ".Node.Platform", ".Task"};
	CLEANUP(strs_done) struct strs fields = {0};
	int syntax;

	if (!text || !strstr(text, "{{"))
		return 0;
	syntax = template_describe(text, &fields, NULL);
	for (size_t i = 0; syntax >= 0 && i < ARRAY_LEN(structs); i++)
		if (strs_has(&fields, structs[i]))
			return FEATURE_GO_TEMPLATES;
	if (syntax == TEMPLATE_FULL)
		return FEATURE_GO_TEMPLATES;
	return syntax == TEMPLATE_CONDITIONS ? FEATURE_TASK_OPTIONS : 0;
}

static void level_raise(uint32_t *level, const char *text)
{
	uint32_t needed = template_text_level(text);

	*level = MAX_OF(*level, needed);
}

uint32_t task_spec_template_level(const struct task_spec *spec)
{
	const struct container_spec *c = spec->container;
	uint32_t level = 0;

	if (!c)
		return 0;
	level_raise(&level, c->hostname);
	STRS_EACH (variable, &c->env)
		level_raise(&level, variable);
	LIST_EACH (m, &c->mounts) {
		if (strstr(str_or_empty(m->target), "{{"))
			return FEATURE_GO_TEMPLATES;
		level_raise(&level, m->source);
		if (m->volume)
			LIST_EACH (label, &m->volume->labels)
				level_raise(&level, label->value);
		if (m->volume && m->volume->driver)
			LIST_EACH (option, &m->volume->driver->options)
				level_raise(&level, option->value);
	}
	return level;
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
	return NULL;
}

static uint32_t fields_feature_level(const struct task_spec *spec)
{
	if (mounts_have_tmpfs_options(spec))
		return FEATURE_DATA_DEFAULTS;
	if (mounts_have_shipped(spec))
		return FEATURE_SHIPPED_FILES;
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
	uint32_t fields = fields_feature_level(spec), templates = task_spec_template_level(spec);
	uint32_t level = MAX_OF(fields, templates);

	for (size_t i = 0; spec->container && i < spec->container->labels.n; i++) {
		const struct label *l = label_find(spec->container->labels.v[i].key);

		if (l && l->scope == LABEL_SCOPE_CONTAINER &&
		    label_is_active(l, &spec->container->labels))
			level = MAX_OF(level, l->node_level);
	}
	return level;
}
