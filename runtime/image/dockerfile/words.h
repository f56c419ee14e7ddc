/*
 * Words as Dockerfiles have them: quotes, escapes, and variables. Pure text. Used by the reader of
 * changes to an image.
 */
#pragma once

#include "base/err.h"
#include "base/table/table.h"

/* The variables of a list of "NAME=value", found at once by their names. */
struct words_vars {
	struct strs *list;
	struct words_var *by_name;
	size_t left; /* bytes that all words together may still have: a variable may double itself
		      */
};
void words_vars_init(struct words_vars *v, struct strs *list);
/* The list stays. */
void words_vars_done(struct words_vars *v);
/* Takes a "NAME=value" into the list, in the place of the one before. */
void words_vars_set(struct words_vars *v, const char *text);

/*
 * Adds the words of `text`, without quotes and with the variables put in: $a, ${a}, ${a:-else},
 * ${a:+then}. -EINVAL for an open quote or another form, -EMSGSIZE when nothing is `left`.
 */
int words_split(const char *text, struct words_vars *vars, struct strs *ret, struct err *e);
/* The same for all of `text` as one word; free it. */
int words_whole(const char *text, struct words_vars *vars, char **ret, struct err *e);
