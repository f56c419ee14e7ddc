/*
 * Settings of a task specification that older versions of Shoal would ignore or misread.
 *
 * They need FEATURE_TASK_OPTIONS on all managers and on the nodes that run the tasks.
 */
#pragma once

#include "model/swarm/service.h"

/* Returns a static description of the first such setting in `spec`, or NULL. */
const char *task_spec_newer_option(const struct task_spec *spec);
