/*
 * The parser's position in a template, and the reading of literals.
 *
 * This header is private to template_parse.c and template_reader.c.
 */
#pragma once

#include <ctype.h>

#include "base/mem.h"
#include "base/template/template_tree.h"

struct reader {
	struct tpl_tree *tree;
	const char *original; /* the text before decoding, for messages */
	char *at, *end;
	const char *command;        /* where the current command begins */
	unsigned depth;             /* nesting depth of blocks and parentheses */
	bool trim;                  /* the previous action ended in "-}}" */
	bool scope_dot, scope_root; /* whether "." and "$" stand for the scope here */
	bool has_if;
	struct err *e;
};

/* Records that the template needs at least this subset of the syntax. */
static inline void syntax_need(struct reader *r, enum template_syntax syntax)
{
	r->tree->syntax = MAX_OF(r->tree->syntax, syntax);
}

/* Returns the length of the identifier at `at`, which may be 0. */
static inline size_t tpl_name_length(const char *at)
{
	size_t n = 0;

	while (isalnum((unsigned char)at[n]) || at[n] == '_' || (at[n] & 0x80))
		n++;
	return n;
}

/* Sets an error that names the current position, without quoting a secret. Returns -EINVAL. */
int tpl_error(const struct reader *r, const char *why);
/* Decodes a literal in double quotes, backquotes or single quotes in place. */
int tpl_literal_read(struct reader *r, const char **ret, size_t *ret_len);
/* Parses an integer or a floating-point number. The caller owns `*ret`, also after an error. */
int tpl_number_read(struct reader *r, json_t **ret);
