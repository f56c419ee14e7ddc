/*
 * Reading passwords and keys from standard input.
 *
 * The results are secret: release them with mem_burn().
 */
#pragma once

#include "cli/cli.h"

/* Reads one line of standard input, or all of it, without the final line ending. */
char *prompt_read(bool whole);
/* Prints `question` and reads a line from the terminal with echo turned off. */
char *prompt_hidden(struct cli *c, const char *prompt);
