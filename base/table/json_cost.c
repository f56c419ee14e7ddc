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
	size_t depth = 0;
	char last = ':';

	for (size_t i = 0; i < len; i++) {
		char c = text[i];
		bool closes = c == ']' || c == '}';
		bool object = c == '{' || c == 'n'; /* the decoder reads null as an empty object */

		if ((unsigned char)c <= ' ')
			continue;
		cost.values += c == ',' || ((last == '[' || last == '{') && !closes);
		cost.objects += object;
		cost.items += object && last != ':';
		depth += c == '[' || c == '{';
		depth -= closes && depth > 0;
		cost.depth = MAX_OF(cost.depth, depth);
		last = c;
		while (c == '"' && ++i < len && text[i] != '"')
			i += text[i] == '\\';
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
	unsigned items_max = values_max / LIMIT_JSON_ITEMS_PART;

	if (cost.depth > LIMIT_JSON_DEPTH)
		return err_set(e, -EINVAL, "%s has JSON nested more than %d levels deep", what,
			       LIMIT_JSON_DEPTH);
	if (cost.values > values_max)
		return too_many(what, values_max, "values", e);
	if (cost.objects > LIMIT_JSON_OBJECTS)
		return too_many(what, LIMIT_JSON_OBJECTS, "objects", e);
	if (cost.items > items_max)
		return too_many(what, items_max, "objects in arrays", e);
	return 0;
}

int json_field_check(const char *text, size_t len, const char *what, struct err *e)
{
	return json_cost_check(text, len, LIMIT_JSON_FIELD_VALUES, what, e);
}
