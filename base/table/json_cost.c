/*
 * Counts the values and the nesting of a JSON text. See json_cost.h.
 */
#include "base/table/json_cost.h"

#include <stdbool.h>

#include "base/limits/token.h"
#include "base/mem.h"

struct json_cost {
	size_t values, objects;
	size_t items; /* objects in arrays, each of which becomes a whole struct */
	size_t depth;
};

static struct json_cost cost_of(const char *text, size_t len)
{
	struct json_cost cost = {.values = 1};
	bool quoted = false;
	size_t depth = 0;
	char last = ':';

	for (size_t i = 0; i < len; i++) {
		char c = text[i];
		bool closes = c == ']' || c == '}';

		if (quoted) {
			quoted = c != '"';
			i += c == '\\';
		} else if ((unsigned char)c > ' ') {
			cost.values += c == ',' || ((last == '[' || last == '{') && !closes);
			cost.objects += c == '{';
			cost.items += c == '{' && last != ':';
			depth += c == '[' || c == '{';
			depth -= closes && depth > 0;
			cost.depth = MAX_OF(cost.depth, depth);
			quoted = c == '"';
			last = c;
		}
	}
	return cost;
}

static int too_many(const char *what, unsigned max, const char *things, struct err *e)
{
	return err_set(e, -EINVAL, "%s has more than %u JSON %s; send shorter lists", what, max,
		       things);
}

int json_cost_check(const char *text, size_t len, unsigned values_max, const char *what,
		    struct err *e)
{
	struct json_cost cost = cost_of(text, len);

	if (cost.depth > LIMIT_JSON_DEPTH)
		return err_set(e, -EINVAL, "%s has JSON nested more than %d levels deep", what,
			       LIMIT_JSON_DEPTH);
	if (cost.values > values_max)
		return too_many(what, values_max, "values", e);
	if (cost.objects > LIMIT_JSON_OBJECTS)
		return too_many(what, LIMIT_JSON_OBJECTS, "objects", e);
	if (cost.items > LIMIT_JSON_ITEMS)
		return too_many(what, LIMIT_JSON_ITEMS, "objects in arrays", e);
	return 0;
}

int json_field_check(const char *text, size_t len, const char *what, struct err *e)
{
	return json_cost_check(text, len, LIMIT_JSON_FIELD_VALUES, what, e);
}
