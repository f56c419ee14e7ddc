/*
 * The action that begins the restore of a kept volume.
 */
#pragma once

#include "agent/mover/errand.h"

extern const struct errand_action copy_kept_action;
