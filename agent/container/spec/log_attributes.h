/*
 * The attributes that the tag, labels and env log options add to each log line.
 *
 * Call this only on the event loop, because it uses base/text/pattern.h.
 */
#pragma once

#include "agent/engine/engine.h"

/*
 * Sets *ret to a JSON object, which the caller frees, or to NULL if there are no attributes.
 * Returns -EINVAL for an invalid tag, or beyond LIMIT_LOG_ATTRIBUTES.
 */
int log_attributes_make(const struct container *c, char **ret, struct err *e);
