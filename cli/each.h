/*
 * Commands that send one request per argument.
 *
 * Like docker's rm, stop, start and kill, they continue with the next argument after a failure.
 */
#pragma once

#include "base/buf.h"
#include "cli/cli.h"

/*
 * Sends one request per argument, substituting the argument for the '%' in `pattern` and appending
 * `query` (may be NULL). Prints any warnings and the argument after a success, and the error after
 * a failure. Returns the exit status: 1 if any request failed.
 */
int each_argument(struct cli *c, const struct flags *f, const char *method, const char *pattern,
		  const char *query);
/* Adds the flag's value to `query` as the parameter `name`, if the flag was given. */
void each_flag(struct buf *query, const struct flags *f, const char *flag, const char *name);
/* Returns `query` in the form that each_argument() takes, or NULL if it is empty. */
const char *each_query(const struct buf *query);
