/*
 * Limits on JSON from clients.
 *
 * A parsed value takes up to a hundred times the memory of its text, so the size of a text does not
 * limit its cost. This check counts values and nesting without parsing or allocating.
 */
#pragma once

#include <stddef.h>

#include "base/err.h"

/*
 * Returns -EINVAL if the text has more than `values_max` values, or exceeds the limits on objects
 * and nesting. `what` names the text in the message. Syntax errors are left to the parser.
 */
int json_cost_check(const char *text, size_t len, unsigned values_max, const char *what,
		    struct err *e);
/* Like json_cost_check(), for the smaller JSON in a query parameter, a header or a string. */
int json_field_check(const char *text, size_t len, const char *what, struct err *e);
