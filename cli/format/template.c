/*
 * Templates for --format. See template.h.
 */
#include "cli/format/template.h"

#include <string.h>

#include "base/mem.h"
#include "cli/service_view.h"
#include "model/host/container.h"

#define TABLE_DEPTH 8 /* levels of nested objects that are searched for a field */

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

static bool field_omitted(const char *name, json_t **ret, const char **ret_nothing)
{
	static const struct table *const objects[] = {
		&container_config_table, &host_config_table, &endpoint_settings_table,
		&service_view_table,     &task_view_table,   &node_table,
		&network_table,          &secret_table,
	};
	/* Fields of containers and images that no struct in the model has. */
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

int template_run(const char *text, const json_t *value, struct buf *ret, struct err *e)
{
	static const struct template_options options = {.omitted = field_omitted};

	return template_execute(text, value, &options, ret, e);
}

int template_header(const char *text, const json_t *names, struct buf *ret, struct err *e)
{
	static const struct template_options options = {.header = true, .omitted = field_omitted};

	return template_execute(text, names, &options, ret, e);
}
