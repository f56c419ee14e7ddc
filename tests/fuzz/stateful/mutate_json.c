/*
 * Mutation of JSON bodies.
 *
 * The product's field tables say which members an object can have and of which type, so a mutated
 * body usually passes the parser and reaches the code behind it.
 */
#include "fuzz/stateful/stateful.h"
#include "model/value/labels.h"

static json_t *string_new(const char *old)
{
	auto_free char *text = mutate_text(old);
	json_t *value = json_string(text);

	return value ? value : json_string(""); /* it was not UTF-8 */
}

static const char *field_key(const struct table *t, const struct field *f, bool wire)
{
	return wire ? message_field_name(t, f) : f->json;
}

/* Adds one of Shoal's labels, often with a valid value. */
static void label_add(json_t *map)
{
	const struct label *l;
	const char *choice;
	size_t n = 0;

	while (label_table[n].name)
		n++;
	l = &label_table[mutate_random(n)];
	choice = MUTATE_PICK(l->choices);
	(void)json_object_set_new(map, l->name,
				  choice ? json_string(choice)
					 : string_new(str_or_empty(l->by_default)));
}

static json_t *object_generate(const struct table *t, bool wire)
{
	json_t *object = json_object();

	for (size_t i = mutate_random(4); i > 0; i--)
		mutate_json(object, t, wire);
	return object;
}

static json_t *value_generate(const struct field *f, bool wire)
{
	switch (f->type) {
	case FIELD_TYPE_BOOL:
	case FIELD_TYPE_OPT_BOOL:
		return json_boolean(mutate_random(4));
	case FIELD_TYPE_ENUM:
		if (wire && mutate_random(4) == 0)
			return json_integer(mutate_number());
		return json_string(str_or_empty(f->names[mutate_random(f->n_names)]));
	case FIELD_TYPE_STR:
	case FIELD_TYPE_BYTES:
		return string_new("");
	case FIELD_TYPE_STRS:
		return json_pack("[o]", string_new(""));
	case FIELD_TYPE_LIST:
		return json_pack("[o]", object_generate(f->sub, wire));
	case FIELD_TYPE_MAP:
		return json_pack("{so}", "a", object_generate(f->sub, wire));
	case FIELD_TYPE_RAW:
	case FIELD_TYPE_SET:
	case FIELD_TYPE_STRMAP:
	case FIELD_TYPE_OBJ:
	case FIELD_TYPE_PTR:
		return object_generate(f->sub, wire);
	case FIELD_TYPE_U32:
		return json_integer((uint32_t)mutate_number());
	case FIELD_TYPE_I32:
		return json_integer((int32_t)mutate_number());
	default:
		return json_integer(mutate_number());
	}
}

static json_t *value_mutate(json_t *value, const struct field *f, bool wire);

static void array_mutate(json_t *array, const struct field *f, bool wire)
{
	size_t i = mutate_random(json_array_size(array)), choice = mutate_random(8);
	json_t *item = json_array_get(array, i);

	if (!item)
		return;
	if (choice < 2)
		(void)json_array_append_new(array, json_deep_copy(item));
	if (choice == 2)
		(void)json_array_remove(array, i);
	else if (choice > 0)
		(void)json_array_set_new(array, i, value_mutate(item, f, wire));
}

/* Returns a new reference to the changed value. `f` is NULL if its field is unknown. */
static json_t *value_mutate(json_t *value, const struct field *f, bool wire)
{
	if (json_is_object(value))
		mutate_json(value, f && f->type != FIELD_TYPE_MAP ? f->sub : NULL, wire);
	else if (json_is_array(value))
		array_mutate(value, f, wire);
	else if (json_is_boolean(value))
		return json_boolean(json_is_false(value));
	else if (f && f->type != FIELD_TYPE_STR && f->type != FIELD_TYPE_STRS)
		return value_generate(f, wire);
	else if (json_is_string(value))
		return string_new(json_string_value(value));
	else
		return json_integer(mutate_number());
	return json_incref(value);
}

static void member_add(json_t *object, const struct table *t, bool wire)
{
	const struct field *f = t && t->n_fields ? &t->fields[mutate_random(t->n_fields)] : NULL;
	const char *key = f ? field_key(t, f, wire) : NULL;
	json_t *old = json_object_get(object, key);

	if (!t)
		label_add(object);
	else if (!key || mutate_random(32) == 0)
		(void)json_object_set_new(object, "rest", string_new(""));
	else
		(void)json_object_set_new(
			object, key, old ? value_mutate(old, f, wire) : value_generate(f, wire));
}

/* Picks a member in proportion to its size, so that deep values are reached as often as others. */
static const char *member_pick(json_t *object)
{
	const char *key, *picked = NULL;
	size_t total = 0;
	json_t *value;

	json_object_foreach (object, key, value) {
		size_t weight = 16 + json_dumpb(value, NULL, 0, JSON_COMPACT);

		total += weight;
		if (mutate_random(total) < weight)
			picked = key;
	}
	return picked;
}

void mutate_json(json_t *object, const struct table *t, bool wire)
{
	const char *key = member_pick(object);
	json_t *value = json_object_get(object, key);
	const struct field *field = NULL;

	if (!key || mutate_random(t ? 3 : 8) == 0) {
		member_add(object, t, wire);
		return;
	}
	for (size_t i = 0; t && i < t->n_fields; i++)
		if (strcmp(str_or_empty(field_key(t, &t->fields[i], wire)), key) == 0)
			field = &t->fields[i];
	if (mutate_random(json_is_object(value) ? 16 : 5) == 0)
		(void)json_object_del(object, key);
	else
		(void)json_object_set_new(object, key, value_mutate(value, field, wire));
}
