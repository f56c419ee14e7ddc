/*
 * The syntax tree and run-time values of templates.
 *
 * The parser builds the tree and template.c interprets it. This header is private to base/template.
 */
#pragma once

#include <jansson.h>

#include "base/err.h"
#include "base/table/table.h"
#include "base/template/template.h"

struct tpl_pipe;

enum tpl_term_kind {
	TERM_DOT,
	TERM_FIELD,    /* a field of the scope, by its full name */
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
	size_t length; /* of its source text */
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
	TPL_TEMPLATE,
};

struct tpl_node;
struct tpl_nodes {
	LIST_OF(struct tpl_node) list;
};

struct tpl_node {
	enum tpl_kind kind;
	const char *bytes; /* the text, or the name of a template; points into the tree's source */
	size_t len;
	struct tpl_pipe pipe;
	struct tpl_nodes body;
	struct tpl_nodes otherwise; /* the {{else}} branch */
};

struct tpl_tree {
	/* Set by the caller. */
	const struct template_scope *scope; /* selects Swarm's dialect; may be NULL */
	bool no_range;
	struct strs *fields; /* receives the name of each TERM_FIELD; may be NULL */

	char *source; /* a copy of the text, in which escape sequences are decoded */
	size_t len, terms;
	struct tpl_nodes nodes;
	LIST_OF(struct tpl_nodes) definitions;
	json_t *names; /* maps the name of a definition to its position */
	enum template_syntax syntax;
};

/* Parses the `n` bytes of `text`. Returns 0 or -EINVAL. Call tpl_done() in either case. */
int tpl_parse(const char *text, size_t n, struct tpl_tree *tree, struct err *e);
void tpl_done(struct tpl_tree *tree);
void tpl_term_done(struct tpl_term *t);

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
bool tpl_is_struct(const json_t *v);
/* Returns the object's sorted keys in a NULL-terminated array. The caller frees only the array. */
const char **tpl_keys(const json_t *object);

enum tpl_function_flag {
	TPL_ONLY_CLI = 1,
	TPL_ONLY_SWARM = 2,
	TPL_KEEPS_TITLE = 4, /* in a table header, it returns its first argument unchanged */
	TPL_LOGIC = 8,       /* it is part of TEMPLATE_CONDITIONS */
};

/* A built-in function. */
struct tpl_function {
	const char *name;
	int min, max; /* number of arguments; `max` is -1 if unlimited */
	/* Computes a new value. No argument is NULL. */
	int (*call)(json_t **args, size_t n, json_t **ret, struct err *e);
	/* Used instead of `call` to append a string. The caller checks the buffer's status. */
	int (*print)(json_t **args, size_t n, struct buf *b, struct err *e);
	unsigned flags;
};
/* Returns the built-in function with this name in the dialect of `scope`, or NULL. */
const struct tpl_function *tpl_function_find(const struct template_scope *scope, const char *name);
/* Returns the scope's own function with this name, or NULL. */
const struct template_function *tpl_scope_function(const struct template_scope *scope,
						   const char *name);
