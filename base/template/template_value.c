/*
 * Printing and truth of template values, following Go's rules.
 */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/str.h"
#include "base/template/template_tree.h"

#define DOUBLE_DIGITS 17 /* significant digits that identify any double */

const char **tpl_keys(const json_t *object)
{
	size_t n = json_object_size(object), i = 0;
	const char **keys = xcalloc(n + 1, sizeof *keys);
	const char *key;
	json_t *item;

	json_object_foreach ((json_t *)(uintptr_t)object, key, item)
		keys[i++] = key;
	qsort(keys, n, sizeof *keys, str_order);
	return keys;
}

bool tpl_is_struct(const json_t *v)
{
	return json_is_true(json_object_get(v, TEMPLATE_STRUCT));
}

static void struct_print(const json_t *v, struct buf *ret)
{
	const char *key, *blank = "";
	json_t *item;

	buf_addc(ret, '{');
	json_object_foreach ((json_t *)(uintptr_t)v, key, item) {
		if (*key == '.')
			continue;
		buf_adds(ret, blank);
		tpl_value_print(item, ret);
		blank = " ";
	}
	buf_addc(ret, '}');
}

/* Go prints maps in key order. */
static void map_print(const json_t *v, struct buf *ret)
{
	auto_free const char **keys = tpl_keys(v);
	const char *blank = "";

	buf_adds(ret, "map[");
	for (size_t i = 0; keys[i]; i++) {
		if (*keys[i] == '.' && json_object_get(v, "."))
			continue; /* a hidden member of a row */
		buf_addf(ret, "%s%s:", blank, keys[i]);
		tpl_value_print(json_object_get(v, keys[i]), ret);
		blank = " ";
	}
	buf_addc(ret, ']');
}

static void list_print(const json_t *v, struct buf *ret)
{
	const json_t *item;
	size_t i;

	buf_addc(ret, '[');
	json_array_foreach (v, i, item) {
		if (i)
			buf_addc(ret, ' ');
		tpl_value_print(item, ret);
	}
	buf_addc(ret, ']');
}

/* Prints the shortest text that parses back to the same number. */
static void real_print(double v, struct buf *ret)
{
	char text[64];

	/* Print an integral value below 1e21 without an exponent. */
	(void)snprintf(text, sizeof text, "%.0f", fabs(v) < 1e21 ? v : 0.5);
	for (int digits = 1; strtod(text, NULL) != v && digits <= DOUBLE_DIGITS; digits++)
		(void)snprintf(text, sizeof text, "%.*g", digits, v);
	buf_adds(ret, text);
}

void tpl_value_print(const json_t *v, struct buf *ret)
{
	switch (json_typeof(v)) {
	case JSON_STRING:
		(void)buf_add(ret, json_string_value(v), json_string_length(v));
		break;
	case JSON_INTEGER:
		buf_addf(ret, "%lld", (long long)json_integer_value(v));
		break;
	case JSON_REAL:
		real_print(json_real_value(v), ret);
		break;
	case JSON_TRUE:
	case JSON_FALSE:
		buf_adds(ret, json_is_true(v) ? "true" : "false");
		break;
	case JSON_NULL:
		buf_adds(ret, "<no value>");
		break;
	case JSON_ARRAY:
		list_print(v, ret);
		break;
	case JSON_OBJECT:
		if (tpl_is_struct(v))
			struct_print(v, ret);
		else
			map_print(v, ret);
		break;
	}
}

bool tpl_value_true(const json_t *v)
{
	if (!v || json_is_null(v) || json_is_false(v))
		return false;
	if (json_is_string(v))
		return json_string_length(v) > 0;
	if (json_is_number(v))
		return json_number_value(v) != 0;
	if (json_is_array(v))
		return json_array_size(v) > 0;
	return !json_is_object(v) || json_object_size(v) > 0;
}
