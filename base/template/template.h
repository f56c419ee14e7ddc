/*
 * Templates of --format, as docker has them: Go's text/template with docker's functions, filled in
 * from JSON. Knows no command.
 *
 * A field that the value does not have is an error where it is printed, and nothing where it is
 * asked for
 * ({{if .State.Health}}), since the API leaves out what is empty.
 */
#pragma once

#include <jansson.h>

#include "base/buf.h"
#include "base/err.h"

/* Appends the template filled in from `value`. 0, or -EINVAL with what is wrong where. */
int template_run(const char *text, const json_t *value, struct buf *ret, struct err *e);
/* The same as a table's first line: `names` has the columns' titles, which functions leave alone.
 */
int template_header(const char *text, const json_t *names, struct buf *ret, struct err *e);

/* This member marks a listing's row; those whose names begin with a dot are not shown. */
#define TEMPLATE_ROW "."
/* In this member a row keeps what {{.Label "name"}} looks up. */
#define TEMPLATE_LABELS ".labels"
