/*
 * Responses with one JSON text in each line, such as events.
 */
#pragma once

#include "cli/call.h"

typedef int json_line_fn(const json_t *item, void *arg, struct err *e);
/* GETs such a stream, and has `print` write each item to the standard output. */
int json_lines_get(struct cli *c, const char *path, json_line_fn *print, void *arg, struct err *e);
