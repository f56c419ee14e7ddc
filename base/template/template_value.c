/*
 * Values of templates as Go has them: how they are printed, what is empty, what the API leaves out.
 * See template_tree.h.
 */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/format/template_tree.h"
#include "cli/text.h"
#include "cli/views.h"
#include "model/host/container.h"

#define DOUBLE_DIGITS 17 /* that tell any two apart */
#define TABLE_DEPTH 8    /* of objects within one another */

const char **tpl_keys(const json_t *object)
{
	size_t n = json_object_size(object), i = 0;
	const char **keys = xcalloc(n + 1, sizeof *keys);
	const char *key;
	json_t *item;

	json_object_foreach ((json_t *)(uintptr_t)object, key, item)
		keys[i++] = key;
	qsort(keys, n, sizeof *keys, text_order);
	return keys;
}

/* Go prints maps by their sorted keys. */
static void map_print(const json_t *v, struct buf *ret)
{
	auto_free const char **keys = tpl_keys(v);
	const char *blank = "";

	buf_adds(ret, "map[");
	for (size_t i = 0; keys[i]; i++) {
		if (*keys[i] == '.' && json_object_get(v, "."))
			continue; /* of a row, and not shown */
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

/* The shortest text that reads back as the same number. */
static void real_print(double v, struct buf *ret)
{
	char text[64];

	/* A whole one has all its digits. */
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

/* Left out */

static const struct field *field_find(const struct table *t, const char *name, unsigned depth)
{
	const struct field *found = NULL;

	for (size_t i = 0; i < t->n_fields; i++)
		if (t->fields[i].json && strcasecmp(t->fields[i].json, name) == 0)
			return &t->fields[i];
	for (size_t i = 0; !found && depth && i < t->n_fields; i++)
		if (t->fields[i].sub)
			found = field_find(t->fields[i].sub, name, depth - 1);
	return found;
}

static json_t *empty_of(const struct field *f, const char **ret_nothing)
{
	*ret_nothing = "<nil>";
	switch ((enum field_type)f->type) {
	case FIELD_TYPE_BOOL:
		return json_false();
	case FIELD_TYPE_I32:
	case FIELD_TYPE_U32:
	case FIELD_TYPE_I64:
	case FIELD_TYPE_U64:
	case FIELD_TYPE_DOUBLE:
		return json_integer(0);
	case FIELD_TYPE_TIME:
		return json_string("0001-01-01T00:00:00Z");
	case FIELD_TYPE_ENUM:
	case FIELD_TYPE_STR:
	case FIELD_TYPE_BYTES:
		return json_string("");
	case FIELD_TYPE_STRS:
	case FIELD_TYPE_LIST:
		*ret_nothing = "[]";
		return json_null();
	case FIELD_TYPE_SET:
	case FIELD_TYPE_STRMAP:
	case FIELD_TYPE_MAP:
		*ret_nothing = "map[]";
		return json_null();
	case FIELD_TYPE_OBJ:
		return json_object();
	case FIELD_TYPE_RAW:
	case FIELD_TYPE_OPT_BOOL:
	case FIELD_TYPE_OPT_I64:
	case FIELD_TYPE_OPT_U64:
	case FIELD_TYPE_PTR:
		break;
	}
	return json_null();
}

bool tpl_left_out(const char *name, json_t **ret, const char **ret_nothing)
{
	static const struct table *const objects[] = {
		&container_config_table, &host_config_table, &endpoint_settings_table,
		&service_view_table,     &task_view_table,   &node_table,
		&network_table,          &secret_table,
	};
	/* Of containers and images; no struct of the model has them. */
	static const char *const others[] = {"Health", "SizeRw", "SizeRootFs", "GraphDriver",
					     "ImageManifestDescriptor"};
	const struct field *found = NULL;

	for (size_t i = 0; !found && i < ARRAY_LEN(objects); i++)
		found = field_find(objects[i], name, TABLE_DEPTH);
	if (found) {
		*ret = empty_of(found, ret_nothing);
		return true;
	}
	for (size_t i = 0; i < ARRAY_LEN(others); i++)
		if (strcmp(others[i], name) == 0) {
			*ret = json_null();
			*ret_nothing = "<nil>";
			return true;
		}
	return false;
}
