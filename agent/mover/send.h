/*
 * The actions by which a slot's volumes travel from one node to another.
 */
#pragma once

#include "agent/mover/errand.h"

extern const struct errand_action receive_action, send_action, replicate_action;
