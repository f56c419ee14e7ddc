/*
 * Table-driven option parsing with the syntax of Go's flag package.
 *
 * The forms are "-name", "--name", "--name=value" and "--name value". Options end at the first
 * positional argument or at "--".
 */
#pragma once

#include <stddef.h>

#include "base/err.h"
#include "runtime/container/spec/spec.h"

enum option_kind {
	OPTION_FLAG, /* bool */
	OPTION_STR,  /* char *, a pointer into argv */
	OPTION_NUM,  /* int64_t */
	OPTION_LIST, /* struct spec_strs; may be repeated */
};

struct option_row {
	const char *name; /* NULL ends a table */
	char letter;      /* short form; 0 if there is none */
	enum option_kind kind;
	size_t off;
	const char *help; /* NULL for a hidden option */
};

/*
 * Parses the NULL-terminated `argv` into the struct `into`. `*ret_rest` points to the first
 * positional argument. Returns 0 or -EINVAL.
 */
int options_parse(const struct option_row *rows, char **argv, void *into, char ***ret_rest,
		  struct err *e);
/* Prints the help for the options, one per line. */
void options_help(const struct option_row *rows);
