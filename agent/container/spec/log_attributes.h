/*
 * What the log options tag, labels and env add to each line of a container's log: those of its
 * labels and variables that the options name. Pure, but on the loop alone, because of
 * base/text/pattern.h. Called when a container is checked and when it is started.
 */
#pragma once

#include "agent/engine/engine.h"

/*
 * A JSON object for free(), or NULL if there is nothing to add. -EINVAL, also if it is longer than
 * a line may be.
 */
int log_attributes_make(const struct container *c, char **ret, struct err *e);
