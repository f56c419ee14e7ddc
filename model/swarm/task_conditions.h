/*
 * Conditions in a task specification's templates, which need FEATURE_CONDITIONS.
 */
#pragma once

#include "model/swarm/service.h"

/* Returns whether any template in the specification uses {{if}}. */
bool task_spec_has_conditions(const struct task_spec *spec);
