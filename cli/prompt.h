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
/*
 * Reads the visible text of one line, such as a key, into the zeroed `ret`. A terminal shows
 * `prompt`, unless that is NULL.
 */
int prompt_value(struct cli *c, const char *prompt, struct buf *ret, struct err *e);
