/*
 * Counts the values and the nesting of a JSON text. See json_cost.h.
 */
#include "base/table/json_cost.h"

#include <stdbool.h>

#include "base/limits/token.h"

int json_cost_check(const char *text, size_t len, unsigned values_max, const char *what,
		    struct err *e)
{
	bool quoted = false, opened = false;
	size_t values = 1, depth = 0;

	for (size_t i = 0; i < len; i++) {
		char c = text[i];
		bool closes = c == ']' || c == '}';

		if (quoted) {
			quoted = c != '"';
			i += c == '\\';
			continue;
		}
		if ((unsigned char)c <= ' ')
			continue;
		values += c == ',' || (opened && !closes);
		opened = c == '[' || c == '{';
		quoted = c == '"';
		depth += opened;
		depth -= closes && depth > 0;
		if (depth > LIMIT_JSON_DEPTH)
			return err_set(e, -EINVAL, "%s has JSON nested more than %d levels deep",
				       what, LIMIT_JSON_DEPTH);
	}
	if (values > values_max)
		return err_set(e, -EINVAL, "%s has more than %u JSON values; send shorter lists",
			       what, values_max);
	return 0;
}

int json_field_check(const char *text, size_t len, const char *what, struct err *e)
{
	return json_cost_check(text, len, LIMIT_JSON_FIELD_VALUES, what, e);
}
