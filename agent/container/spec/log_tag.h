/*
 * The log option `tag`: a Go template over the fields that Docker offers to log drivers.
 */
#pragma once

#include "agent/engine/engine.h"

#define LOG_SHORT_ID 12 /* digits of an abbreviated ID */

/* Sets *ret to the tag, which the caller frees, or to NULL if none is set. Returns 0 or -EINVAL. */
int log_tag_make(const struct container *c, char **ret, struct err *e);
/* Returns the container's command as one line. The caller frees it. */
char *log_command_make(const struct container *c);
