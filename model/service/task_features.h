/*
 * Settings of a task specification that older versions of Shoal would ignore or misread.
 *
 * They need a feature level on all managers and on the nodes that run the tasks.
 */
#pragma once

#include "model/swarm/task_spec.h"

/* Returns the level that is needed to expand the template `text`, or 0. `text` may be NULL. */
uint32_t template_text_level(const char *text);
/* Returns the highest such level in the specification. */
uint32_t task_spec_template_level(const struct task_spec *spec);
/* Returns a static description of the first setting that needs FEATURE_TASK_OPTIONS, or NULL. */
const char *task_spec_newer_option(const struct task_spec *spec);
/* Returns the level that a node needs for such settings, volume owners and labels, or 0. */
uint32_t task_spec_feature_level(const struct task_spec *spec);
