/*
 * The patterns of ${name#pattern}, ${name%pattern} and ${name/pattern/replacement}.
 *
 * '*' matches any text, '?' matches one character, and a backslash escapes the next character.
 */
#pragma once

#include "builder/dockerfile/words.h"

enum wildcard_where { WILDCARD_PREFIX, WILDCARD_SUFFIX, WILDCARD_FIRST, WILDCARD_ALL };

struct wildcard_edit {
	enum wildcard_where where;
	bool longest; /* take the longest match instead of the shortest */
	const char *pattern;
	const char *replacement; /* "" for a prefix or a suffix */
};

/* Appends `value` with its matches replaced. Both the output and the matching are charged. */
int wildcard_replace(const struct wildcard_edit *edit, const char *value, struct lexer *lexer,
		     struct buf *ret, struct err *e);
