/*
 * The actions by which a node takes over a slot's volumes, or gives them up.
 */
#pragma once

#include "agent/mover/activity.h"

extern const struct activity_action prepare_action, install_action, retire_action, discard_action,
	expire_action;
