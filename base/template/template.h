/*
 * Go templates.
 *
 * The engine runs Go's text/template in two dialects. template_execute() has the functions of
 * Docker's CLI and works on a JSON value. template_expand() has Swarm's functions and takes its
 * fields from a scope. Both append to a buffer, whose limit bounds the output;
 * base/limits/template.h bounds nesting, steps and intermediate values.
 */
#pragma once

#include <jansson.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/table/table.h"

/* This member marks an object as a row of a listing. A row hides members that begin with a dot. */
#define TEMPLATE_ROW "."
/* This member of a row holds the map that {{.Label "name"}} reads. */
#define TEMPLATE_LABELS ".labels"
/* If this member is true, an object stands for a Go struct instead of a map. */
#define TEMPLATE_STRUCT ".struct"
/* In Swarm's dialect, any key may follow this map, as in {{.Service.Labels.com.example/a:b}}. */
#define TEMPLATE_SERVICE_LABELS ".Service.Labels"

struct template_options {
	/* The value holds column titles, which functions such as `upper` leave unchanged. */
	bool header;
	/* Refuses {{range}} and {{template}}, which could keep an event loop busy for seconds. */
	bool no_range;
	/*
	 * Supplies a field that the API omits when it is empty: a new reference to its zero value,
	 * and the text to print if that is null. Returns false for an unknown name. May be NULL.
	 */
	bool (*omitted)(const char *name, json_t **ret, const char **ret_null_text);
	/* If not 0, replaces LIMIT_TEMPLATE_STEPS, and large values count as several steps. */
	size_t steps;
};

/*
 * Appends the result of running `text` on `value`. As in Docker's CLI, \t and \n outside actions
 * stand for a tab and a newline. Printing a missing field is an error, but testing it, as in
 * {{if .State.Health}}, is not. Returns 0, -EINVAL, -ERANGE, or -EMSGSIZE if `ret` is full.
 */
int template_execute(const char *text, const json_t *value, const struct template_options *options,
		     struct buf *ret, struct err *e);

/* A function of one string, called as {{name "argument"}}. */
struct template_function {
	const char *name;
	/*
	 * Sets `*ret` to a new value. The argument may be secret, so messages must use `shown`.
	 * Returns a negative errno with `e` set, or the number of additional steps that it took.
	 */
	int (*call)(const void *arg, const char *argument, const char *shown, json_t **ret,
		    struct err *e);
};

/* The names that a template in Swarm's dialect may use. */
struct template_scope {
	/* Returns a new value for a name such as ".Task.Slot", ".Task" or ".", or NULL. */
	json_t *(*field)(const void *arg, const char *name);
	const struct template_function *functions; /* ends with a NULL name; may be NULL */
	const void *arg;
	size_t *steps; /* the remaining steps, which several expansions may share */
	/* Keeps the text and all values in locked memory. Messages quote only names. */
	bool secret;
};

/*
 * Appends the result of running the `n` bytes of `text`, which may be binary. No value can be
 * larger than the limit of `ret`. Returns 0, -EINVAL, -ERANGE for a position outside a value,
 * -EMSGSIZE if the result or a value is too large, or the error of a function.
 */
int template_expand(const char *text, size_t n, const struct template_scope *scope, struct buf *ret,
		    struct err *e);

/* The subsets of Swarm's dialect that releases of Shoal understand. */
enum template_syntax {
	TEMPLATE_FIELDS,     /* each action only prints a field */
	TEMPLATE_CONDITIONS, /* also {{if}}, with comparisons and logic */
	TEMPLATE_FULL,
};

/*
 * Parses `text` in Swarm's dialect, and returns its enum template_syntax or -EINVAL. Adds to
 * `fields` all names that it can request from a scope, in whichever branch. `fields` and `e` may be
 * NULL.
 */
int template_describe(const char *text, struct strs *fields, struct err *e);
