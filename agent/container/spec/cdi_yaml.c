/*
 * Reading CDI specifications that are written in YAML. See cdi_yaml.h.
 *
 * A scalar's key decides its type, so that a device named 0 keeps a string as its name.
 */
#include "agent/container/spec/cdi_yaml.h"

#include <errno.h>
#include <string.h>
#include <yaml.h>

#include "base/limits/devices.h"
#include "base/mem.h"

struct cdi_yaml {
	yaml_document_t document;
	size_t values;
};

static bool cdi_key_is_numeric(const char *key)
{
	static const char *const keys[] = {"major", "minor",   "fileMode",      "uid",
					   "gid",   "timeout", "additionalGids"};

	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		if (strcmp(key, keys[i]) == 0)
			return true;
	return false;
}

static json_t *cdi_scalar(const yaml_node_t *node, const char *key)
{
	const char *text = (const char *)node->data.scalar.value;
	long long number;
	char *end;

	if (node->data.scalar.style != YAML_PLAIN_SCALAR_STYLE)
		return json_string(text);
	if (!*text || strcmp(text, "~") == 0 || strcmp(text, "null") == 0)
		return json_null();
	number = strncmp(text, "0o", 2) == 0 ? strtoll(text + 2, &end, 8) : strtoll(text, &end, 0);
	return !*end && cdi_key_is_numeric(key) ? json_integer(number) : json_string(text);
}

/* Returns NULL if a limit is exceeded or a key is not a scalar. */
static json_t *cdi_value(struct cdi_yaml *y, int index, const char *key, unsigned int depth)
{
	const yaml_node_t *node = yaml_document_get_node(&y->document, index);
	json_t *ret;
	int rc = 0;

	if (!node || depth > LIMIT_CDI_DEPTH || ++y->values > LIMIT_CDI_VALUES)
		return NULL;
	if (node->type == YAML_SCALAR_NODE)
		return cdi_scalar(node, key);
	if (node->type == YAML_SEQUENCE_NODE) {
		ret = json_array();
		for (const yaml_node_item_t *i = node->data.sequence.items.start;
		     rc == 0 && i < node->data.sequence.items.top; i++)
			rc = json_array_append_new(ret, cdi_value(y, *i, key, depth + 1));
	} else {
		ret = json_object();
		for (const yaml_node_pair_t *p = node->data.mapping.pairs.start;
		     rc == 0 && p < node->data.mapping.pairs.top; p++) {
			const yaml_node_t *name = yaml_document_get_node(&y->document, p->key);

			key = name->type == YAML_SCALAR_NODE ? (const char *)name->data.scalar.value
							     : NULL;
			/* Ignoring a merge key would drop the edits that it stands for. */
			rc = key && strcmp(key, "<<") != 0
				     ? json_object_set_new(ret, key,
							   cdi_value(y, p->value, key, depth + 1))
				     : -1;
		}
	}
	if (rc == 0)
		return ret;
	json_decref(ret);
	return NULL;
}

int cdi_yaml_read(const char *text, size_t n, json_t **ret, struct err *e)
{
	struct cdi_yaml y = {0};
	yaml_parser_t parser;
	int rc = 0;

	if (!yaml_parser_initialize(&parser))
		return err_set(e, -ENOMEM, "cannot create a YAML parser");
	yaml_parser_set_input_string(&parser, (const unsigned char *)text, n);
	if (!yaml_parser_load(&parser, &y.document))
		rc = err_set(e, -EINVAL, "line %zu: %s", parser.problem_mark.line + 1,
			     str_or_empty(parser.problem));
	yaml_parser_delete(&parser);
	if (rc < 0)
		return rc;
	*ret = cdi_value(&y, 1, "", 0);
	yaml_document_delete(&y.document);
	return *ret ? 0
		    : err_set(e, -EINVAL,
			      "it is empty, has a merge key or a complex key, or exceeds %u values "
			      "or "
			      "%u levels",
			      LIMIT_CDI_VALUES, LIMIT_CDI_DEPTH);
}
