/*
 * Command-line parsing with docker's syntax.
 *
 * A long flag takes its value after '=' or as the next argument, short flags can be combined, a
 * list is built by repeating a flag, and "--" ends the flags. Each command supplies a table of its
 * flags; this file parses their values and checks them against their types.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/table/table.h"

enum flag_type {
	FLAG_BOOL,
	FLAG_STRING,
	FLAG_LIST,
	FLAG_FILTER, /* a list of "name=value" */
	FLAG_INT,
	FLAG_UINT,
	FLAG_FLOAT,
	FLAG_DURATION, /* stored in nanoseconds */
	FLAG_BYTES,    /* "512m" */
	FLAG_CPUS,     /* "0.5", stored in billionths of a CPU */
	FLAG_ABSENT,   /* a docker flag that is not supported; `help` names the alternative */
};

struct flag {
	const char *name;
	char letter; /* short form; 0 if there is none */
	enum flag_type type;
	const char *help; /* NULL for a hidden flag */
};

struct flag_value {
	bool set;
	const char *text; /* the last value given; borrowed from argv */
	int64_t number;   /* BOOL, INT, UINT, DURATION, BYTES, CPUS */
	double real;      /* FLOAT */
	struct strs list; /* all values given */
};

struct flags {
	const struct flag *defs;
	size_t n;
	struct flag_value *values;
	char **args; /* positional arguments; the strings are borrowed from argv */
	size_t n_args;
	bool help; /* --help was given; later flags were not parsed */
};

/*
 * Parses `argv`, which excludes the program and command names. If `stop` is set, the first
 * positional argument ends the flags. Returns 0, or -EINVAL with a message in docker's format. Call
 * flags_done() only after success.
 */
int flags_parse(const struct flag *defs, size_t n, bool stop, int argc, char **argv,
		struct flags *ret, struct err *e);
void flags_done(struct flags *f);

/* These look up a flag by name. Asserts that the command has such a flag. */
const struct flag_value *flag_get(const struct flags *f, const char *name);
bool flag_is_set(const struct flags *f, const char *name);
bool flag_true(const struct flags *f, const char *name);
/* Returns the flag's value, or NULL if it was not given. */
const char *flag_text(const struct flags *f, const char *name);
const struct strs *flag_list(const struct flags *f, const char *name);
