/*
 * A template of --format as a tree: what template_parse.c makes and template.c walks. Included by
 * the template files alone. Source: Go's text/template, without define, template and block.
 */
#pragma once

#include <jansson.h>

#include "base/err.h"
#include "base/table/table.h"
#include "base/template/template.h"

struct tpl_pipe;

enum tpl_term_kind {
	TERM_DOT,
	TERM_VARIABLE, /* "$x"; "$" alone is the whole value */
	TERM_FUNCTION,
	TERM_VALUE, /* written in the template */
	TERM_PIPE,  /* in parentheses */
};

/* One word of a command, with the fields that follow it: ".A.B", "$x.A", "(index .A 0).B". */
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
	char *names[2]; /* "$i, $x :="; the first alone when there is one */
	bool changes;   /* "=": the variable is there already */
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
	struct tpl_nodes otherwise; /* behind {{else}} */
};

/* Reads the text into the zeroed `ret`; -EINVAL with what is wrong where. Free in any case. */
int tpl_parse(const char *text, struct tpl_nodes *ret, struct err *e);
/*
 * Like tpl_parse(), for template_expand(). Parses the text up to and including the next placeholder
 * and advances `*at` past it. The tree points into the text.
 */
int tpl_parse_placeholder(const char **at, const char *end, const struct template_scope *scope,
			  struct tpl_nodes *ret, struct err *e);
/* Reports that `action` is not a placeholder of `scope`, and returns -EINVAL. */
int tpl_unknown(const struct template_scope *scope, const char *action, struct err *e);
void tpl_done(struct tpl_nodes *nodes);

/* A value while a template is filled in. */
struct tpl_value {
	json_t *v;           /* owned; NULL: there is none */
	char *lack;          /* why there is none, to be told when it is needed */
	const char *nothing; /* how a null of its type is printed; NULL: "<no value>" */
};
/* As Go prints it. */
void tpl_value_print(const json_t *v, struct buf *ret);
/* Neither empty, zero nor missing. */
bool tpl_value_true(const json_t *v);
/* The object's keys in order, NULL behind the last; free with free(). */
const char **tpl_keys(const json_t *object);

/* A function by its name, or NULL. */
struct tpl_function {
	const char *name;
	int min, max; /* arguments; -1: any number */
	/* A new value from those of the arguments, none of which is NULL. */
	int (*call)(json_t **args, size_t n, json_t **ret, struct err *e);
	bool plain_in_header; /* there it gives its first argument, the column's name, as it is */
};
const struct tpl_function *tpl_function_find(const char *name);
