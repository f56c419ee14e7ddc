/*
 * Templates for --format.
 *
 * These wrappers give the engine in base/template the fields that the Engine API omits when they
 * are empty, so that such a field prints as its zero value, as it does in Docker's CLI.
 */
#pragma once

#include "base/template/template.h"

/* Appends the result of running `text` on `value`. See template_execute(). */
int template_run(const char *text, const json_t *value, struct buf *ret, struct err *e);
/* Like template_run(), for the header line of a table. `names` holds the column titles. */
int template_header(const char *text, const json_t *names, struct buf *ret, struct err *e);
