/*
 * A whole Dockerfile: its encoding, its parser directives and its instructions.
 */
#pragma once

#include "builder/dockerfile/instruction.h"

enum directive { DIRECTIVE_SYNTAX, DIRECTIVE_ESCAPE, DIRECTIVE_CHECK, DIRECTIVE_COUNT };

struct dockerfile {
	struct buf text; /* with LF line endings and no byte-order mark; freed by parsing */
	struct {
		char *value; /* NULL if it is absent */
		unsigned line;
	} directives[DIRECTIVE_COUNT];
	char escape;
	LIST_OF(struct instruction) instructions;
	unsigned first_line, last_line; /* after a failure, the lines at fault, or 0 */
};

/*
 * Decodes the file into the zeroed `ret` and reads its directives. Parsing is a separate step,
 * because the syntax directive may say that the file is in another language.
 */
int dockerfile_open(const char *text, size_t n, struct dockerfile *ret, struct err *e);
int dockerfile_parse(struct dockerfile *file, struct err *e);
/* Frees the file. Call this after a failure, too. */
void dockerfile_done(struct dockerfile *file);
