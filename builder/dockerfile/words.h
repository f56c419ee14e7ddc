/*
 * The Dockerfile lexer: quotes, escapes and variable expansion.
 *
 * A lexer has a budget of bytes, because expansion can grow exponentially: each "ENV A=$A$A"
 * doubles a value. Callers charge other work whose cost a Dockerfile controls to the same budget.
 */
#pragma once

#include "base/err.h"
#include "base/table/table.h"

/* A hash index over a list of "NAME=value" strings. */
struct words_vars {
	struct strs *list;
	struct words_var *by_name;
};
/* Indexes `list`, which is borrowed. */
void words_vars_init(struct words_vars *v, struct strs *list);
/* Frees the index, but not the list. */
void words_vars_done(struct words_vars *v);
/* Adds "NAME=value" to the list, replacing any earlier value. */
void words_vars_set(struct words_vars *v, const char *text);
/* Returns the value of a variable, or NULL if it is not set. */
const char *words_vars_get(const struct words_vars *v, const char *name);

struct lexer {
	char escape;
	struct words_vars *vars;
	size_t budget, spent; /* bytes */
};

#define LEXER_STRING_COST 32 /* bytes that a string in a list takes beyond its text */

/* Charges `n` bytes to the budget. Once that is exceeded, every call returns -EMSGSIZE. */
int lexer_spend(struct lexer *lexer, size_t n, struct err *e);

enum words_mode {
	WORDS_ARGUMENT, /* quotes are removed */
	WORDS_HEREDOC,  /* quotes are ordinary characters, and the escape is always a backslash */
	WORDS_DISPLAY,  /* quotes and references to unset variables are kept */
};

/*
 * Expands the variables in `text`. The caller frees `*ret`. Returns -EINVAL for a syntax error or a
 * failed ${name:?}, or -EMSGSIZE.
 */
int words_expand(struct lexer *lexer, const char *text, enum words_mode mode, char **ret,
		 struct err *e);
