/*
 * Field tables for secrets and configs. See secret.h.
 */
#include "model/swarm/secret.h"

#include <string.h>

#include "base/mem.h"
#include "base/path/path_pattern.h"

#define T struct secret_spec
static const struct field secret_spec_fields[] = {
	FIELD_STR(T, 1, name, "Name", 0),
	FIELD_STRMAP(T, 2, labels, "Labels", 0),
	FIELD_BYTES(T, 3, data, NULL, FIELD_SECRET),
	FIELD_PTR(T, 4, driver, "Driver", FIELD_OMIT, driver),
	FIELD_PTR(T, 5, templating, "Templating", FIELD_OMIT, driver),
};
#undef T
TABLE_DEFINE(secret_spec, secret_spec_fields, TABLE_REST(secret_spec));

#define T struct secret
static const struct field secret_fields[] = {
	OBJECT_FIELDS(T),
	FIELD_OBJ(T, 10, spec, "Spec", 0, secret_spec),
};
#undef T
TABLE_DEFINE(secret, secret_fields, TABLE_REST(secret));

/* The same fields under another table name, because field numbers are checked per name. */
const struct table config_table = {.name = "config",
				   .fields = secret_fields,
				   .n_fields = sizeof secret_fields / sizeof secret_fields[0],
				   .size = sizeof(struct secret),
				   TABLE_REST(secret)};

char *secret_superseded_name(const struct object *o)
{
	return xasprintf("%s@%s", object_name(o), o->id);
}

bool secret_is_superseded(const struct object *o)
{
	return strchr(object_name(o), '@') != NULL;
}

bool secret_has_name(const struct object *o, const char *name)
{
	size_t n = strcspn(object_name(o), "@");

	return strncmp(object_name(o), name, n) == 0 && name[n] == '\0';
}

/* Relative targets are below /run/secrets for secrets, and below / for configs. */
char *secret_target_path(enum object_kind kind, const char *name)
{
	const char *base = name[0] != '/' && kind == KIND_SECRET ? "/run/secrets" : "";
	auto_free char *path = xasprintf("%s/%s", base, name);

	return path_normalize(path);
}
