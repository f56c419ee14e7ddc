/*
 * Compose variable interpolation and env files.
 *
 * The syntax is $NAME, ${NAME}, ${NAME:-default} and the related operators, with $$ for a literal
 * dollar sign. This file works on strings, not on documents.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"
#include "base/table/table.h"

/*
 * Appends `text` with its variables expanded. An unset variable without a default expands to
 * nothing, and its name is added to `unset` (may be NULL). Returns -EINVAL for bad syntax or a
 * missing required variable, or -EMSGSIZE if the result exceeds the buffer's limit.
 */
int compose_expand(const char *text, const struct strmap *vars, struct strs *unset, struct buf *ret,
		   struct err *e);

/*
 * Parses an env file into `ret`; a later line overrides an earlier one. Supports quotes, comments,
 * "export" and variables, which are looked up first in `vars`, then in earlier lines. A bare "NAME"
 * is looked up the same way. `name` is the file name for messages. Modifies `text`.
 */
int compose_env_read(const char *name, char *text, const struct strmap *vars, struct strmap *ret,
		     struct err *e);
