/*
 * The syntax tree and run-time values of templates.
 *
 * The parsers build the tree and template.c interprets it. The language is Go's text/template
 * without define, template and block. This header is private to base/template.
 */
#pragma once

#include <jansson.h>

#include "base/err.h"
#include "base/table/table.h"
#include "base/template/template.h"

struct tpl_pipe;

enum tpl_term_kind {
	TERM_DOT,
	TERM_VARIABLE, /* "$x", or "$" for the root value */
	TERM_FUNCTION,
	TERM_VALUE, /* a literal */
	TERM_PIPE,  /* a pipeline in parentheses */
};

/* One operand of a command and the fields that follow it: ".A.B", "$x.A", "(index .A 0).B". */
struct tpl_term {
	enum tpl_term_kind kind;
	char *name;
	json_t *value;
	struct tpl_pipe *pipe;
	struct strs fields;
};

struct tpl_command {
	LIST_OF(struct tpl_term) terms;
};

struct tpl_pipe {
	char *names[2]; /* the variables of "$i, $x :="; a single one is in names[0] */
	bool changes;   /* "=" instead of ":=": assigns to an existing variable */
	LIST_OF(struct tpl_command) commands;
};

enum tpl_kind {
	TPL_TEXT,
	TPL_PRINT,
	TPL_IF,
	TPL_RANGE,
	TPL_WITH,
	TPL_BREAK,
	TPL_CONTINUE,
	TPL_FIELD, /* a placeholder that names a field of the scope */
	TPL_CALL,  /* a placeholder that calls a function of the scope */
};

struct tpl_node;
struct tpl_nodes {
	LIST_OF(struct tpl_node) list;
};

struct tpl_node {
	enum tpl_kind kind;
	char *text;        /* owned: unescaped text, a field name or a call's argument */
	const char *bytes; /* what TPL_TEXT prints; points into `text` or into the template */
	size_t len;
	const struct template_function *function;
	struct tpl_pipe pipe;
	struct tpl_nodes body;
	struct tpl_nodes otherwise; /* the {{else}} branch */
};

/*
 * Parses `text` into the zeroed `ret`. With `escapes`, \t and \n outside actions stand for a tab
 * and a newline. Returns 0 or -EINVAL. Call tpl_done() in either case.
 */
int tpl_parse(const char *text, bool escapes, struct tpl_nodes *ret, struct err *e);
/* Like tpl_parse(), for template_expand_conditions(). The tree has values in place of fields. */
int tpl_parse_conditions(const char *text, const struct template_scope *scope,
			 struct tpl_nodes *ret, struct err *e);
/*
 * Like tpl_parse(), for template_expand(). Parses the text up to and including the next placeholder
 * and advances `*at` past it. The tree points into the text.
 */
int tpl_parse_placeholder(const char **at, const char *end, const struct template_scope *scope,
			  struct tpl_nodes *ret, struct err *e);
/* Reports that `action` is not a placeholder of `scope`, and returns -EINVAL. */
int tpl_unknown(const struct template_scope *scope, const char *action, struct err *e);
void tpl_done(struct tpl_nodes *nodes);

/* A run-time value, which may be missing. */
struct tpl_value {
	json_t *v;           /* owned; NULL if the value is missing */
	char *missing;       /* why it is missing; reported only if the value is required */
	const char *nothing; /* the text printed for a null of its type; NULL means "<no value>" */
};
/* Appends the value as Go prints it. */
void tpl_value_print(const json_t *v, struct buf *ret);
/* Returns false if the value is missing, null, false, zero or empty. */
bool tpl_value_true(const json_t *v);
/* Returns the object's sorted keys in a NULL-terminated array. The caller frees only the array. */
const char **tpl_keys(const json_t *object);

/* A built-in function. */
struct tpl_function {
	const char *name;
	int min, max; /* number of arguments; `max` is -1 if unlimited */
	/* Computes a new value. No argument is NULL. */
	int (*call)(json_t **args, size_t n, json_t **ret, struct err *e);
	/* in a table header, it returns its first argument (the title) unchanged */
	bool plain_in_header;
};
/* Returns the function with this name, or NULL. */
const struct tpl_function *tpl_function_find(const char *name);
