/*
 * The Dockerfile lexer: word splitting, quotes, escapes and variable expansion.
 */
#pragma once

#include "base/err.h"
#include "base/table/table.h"

/* A hash index over a list of "NAME=value" strings. */
struct words_vars {
	struct strs *list;
	struct words_var *by_name;
	/* the remaining budget of output bytes, because expansion can grow exponentially */
	size_t left;
};
/* Indexes `list`, which is borrowed. */
void words_vars_init(struct words_vars *v, struct strs *list);
/* Frees the index, but not the list. */
void words_vars_done(struct words_vars *v);
/* Adds "NAME=value" to the list, replacing any earlier value. */
void words_vars_set(struct words_vars *v, const char *text);

/*
 * Splits `text` into words and adds them to `ret`. Removes quotes and expands $a, ${a},
 * ${a:-default} and ${a:+alternative}. Returns -EINVAL for an unclosed quote or an unsupported
 * expansion, or -EMSGSIZE if the budget is used up.
 */
int words_split(const char *text, struct words_vars *vars, struct strs *ret, struct err *e);
/* Like words_split(), but treats `text` as one word. The caller frees `*ret`. */
int words_whole(const char *text, struct words_vars *vars, char **ret, struct err *e);
