/*
 * Go templates.
 *
 * The engine has two main entry points. template_execute() runs Go's text/template with Docker's
 * functions on a JSON value, for --format. template_expand() accepts only placeholders, for the
 * text that users hand to the daemon. Both append to a buffer, whose limit bounds the output;
 * base/limits/template.h bounds nesting, steps and intermediate values.
 */
#pragma once

#include <jansson.h>

#include "base/buf.h"
#include "base/err.h"

/* This member marks an object as a row of a listing. A row hides members that begin with a dot. */
#define TEMPLATE_ROW "."
/* This member of a row holds the map that {{.Label "name"}} reads. */
#define TEMPLATE_LABELS ".labels"

struct template_options {
	/* The value holds column titles, which functions such as `upper` leave unchanged. */
	bool header;
	/* Refuses {{range}}, because nested loops could keep an event loop busy for seconds. */
	bool no_range;
	/*
	 * Supplies a field that the API omits when it is empty: a new reference to its zero value,
	 * and the text to print if that is null. Returns false for an unknown name. May be NULL.
	 */
	bool (*omitted)(const char *name, json_t **ret, const char **ret_null_text);
};

/*
 * Appends the result of running `text` on `value`. As in Docker's CLI, \t and \n outside actions
 * stand for a tab and a newline. Printing a missing field is an error, but testing it, as in
 * {{if .State.Health}}, is not. Returns 0, -EINVAL, or -EMSGSIZE if `ret` is full.
 */
int template_execute(const char *text, const json_t *value, const struct template_options *options,
		     struct buf *ret, struct err *e);

/* A function of one string, called as {{name "argument"}}. */
struct template_function {
	const char *name;
	/*
	 * Appends the result. Returns a negative errno with `e` set, or the number of additional
	 * steps that the call took, which count toward the limit.
	 */
	int (*call)(const void *arg, const char *argument, struct buf *ret, struct err *e);
};

/* The names that placeholders may use. */
struct template_scope {
	/* Appends the value of a field such as ".Task.Slot". Returns -EINVAL if it is unknown. */
	int (*field)(const void *arg, const char *name, struct buf *ret);
	const char *map; /* a field for which {{index MAP "KEY"}} means {{MAP.KEY}}, or NULL */
	const struct template_function *functions; /* ends with a NULL name; may be NULL */
	const char *names; /* the valid names, for error messages: ".Node or .Task" */
	const void *arg;
};

/*
 * Appends the `n` bytes of `text` with each placeholder replaced by its value. A placeholder is a
 * field or a function call of `scope`; every other action is an error. Managers and workers of
 * different releases must agree on this syntax.
 *
 * The text may be binary and secret. Text outside placeholders, and the values, are copied only to
 * `ret`, and an error message quotes at most the first word of an action.
 *
 * Returns 0, -EINVAL, -EMSGSIZE if `ret` is full, or the error of a function.
 */
int template_expand(const char *text, size_t n, const struct template_scope *scope, struct buf *ret,
		    struct err *e);
/* Returns the number of steps that template_expand() takes for `text` at most. */
int template_expand_steps(const char *text);

/* Returns whether `text` has an {{if}} action. */
bool template_has_conditions(const char *text);
/*
 * Like template_expand(), for such a text. It has Go's syntax, but only the scope's fields, if,
 * else and the functions for comparisons and logic. It must not be secret.
 */
int template_expand_conditions(const char *text, const struct template_scope *scope,
			       struct buf *ret, struct err *e);
