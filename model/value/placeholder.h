/*
 * Placeholders such as "{{.Task.Slot}}" in a task specification.
 *
 * Managers validate the names, and the agent supplies the values.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"

#define PLACEHOLDER_LABELS ".Service.Labels"

/* Appends the value of a name such as ".Task.Slot". Returns -EINVAL for an unknown name. */
typedef int (*placeholder_value)(const void *arg, const char *name, size_t n, struct buf *ret);

/* Expands the placeholders in `text`. Returns 0 or -EINVAL. The caller frees `*ret`. */
int placeholders_expand(const char *text, placeholder_value value, const void *arg, char **ret,
			struct err *e);
/* Returns the KEY within ".Service.Labels.KEY", or NULL for any other name. */
const char *placeholder_label(const char *name);
/* Checks that `text` is well-formed and uses only known names. Returns 0 or -EINVAL. */
int placeholders_check(const char *text, struct err *e);
