/*
 * Files of variables: .env, env_file and label_file.
 *
 * A value is the one that Compose gives. Where Compose would drop a part of a line, or its result
 * differs from its specification, the line is an error. A file is first split into assignments,
 * which are then evaluated in order.
 */
#pragma once

#include "model/compose/interpolate.h"

struct compose_assignment {
	char *name;
	char *value;  /* without quotes and escapes; NULL for a bare name, which is looked up */
	bool literal; /* the value is not interpolated */
	size_t line;
	size_t start, end;   /* offsets in the file, without a trailing comment */
	struct strmap needs; /* its keys are the variables that the value refers to */
	struct strs unset;   /* those that compose_env_evaluate() has missed */
};

struct compose_assignments {
	struct compose_assignment *v;
	size_t n;
	enum compose_syntax syntax;
};

/*
 * Splits decoded text. `name` is the file's name for messages, which quote no value. Call
 * compose_assignments_done() even after a failure.
 */
int compose_env_split(const char *name, const char *text, enum compose_syntax syntax,
		      struct compose_assignments *ret, struct err *e);
/*
 * Sets the variables in `ret`, where a later line overrides an earlier one. A variable in a value
 * is looked up first in `vars`, then in `ret`. It is empty if neither has it.
 */
int compose_env_evaluate(const char *name, struct compose_assignments *all,
			 const struct strmap *vars, struct strmap *ret, struct err *e);
void compose_assignments_done(struct compose_assignments *all);

/* Splits a file for compose_env_split(), in COMPOSE_SYNTAX_EARLIER. */
int compose_env_split_earlier(const char *name, const char *text, struct compose_assignments *ret,
			      struct err *e);
