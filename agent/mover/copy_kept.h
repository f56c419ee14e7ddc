/*
 * The action that begins the restore of a kept volume.
 */
#pragma once

#include "agent/mover/activity.h"

extern const struct activity_action copy_kept_action;
