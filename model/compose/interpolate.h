/*
 * Compose variable interpolation.
 *
 * The syntax is $NAME, ${NAME}, ${NAME:-default} and the related operators, with $$ for a literal
 * dollar sign. This file works on strings, not on documents.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"
#include "base/table/table.h"

enum compose_syntax {
	COMPOSE_SYNTAX_CURRENT,
	/* That of release 0.4.0, for the sources that it stored and the passwords that it read. */
	COMPOSE_SYNTAX_EARLIER,
};

/*
 * Appends `text` with its variables expanded. An unset variable without a default expands to
 * nothing, and its name is added to `unset` (may be NULL). Returns -EINVAL for bad syntax or a
 * missing required variable, or -EMSGSIZE if the result exceeds the buffer's limit.
 */
int compose_expand(const char *text, enum compose_syntax syntax, const struct strmap *vars,
		   struct strs *unset, struct buf *ret, struct err *e);

/* Adds the names of all variables that `text` refers to, as keys with empty values. */
void compose_names(const char *text, struct strmap *ret);
/* Returns true if `text` is one variable, with no other text that could become its value. */
bool compose_is_variable(const char *text);
