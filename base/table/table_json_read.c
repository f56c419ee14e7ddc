/*
 * Decoding of JSON into structs. See table.h.
 *
 * Every error message names the path of the offending member.
 */
#include <errno.h>
#include <strings.h>

#include "base/clock.h"
#include "base/mem.h"
#include "base/table/json_memory.h"
#include "base/table/json_unknown.h"
#include "base/table/table_impl.h"
#include "base/text/base64.h"
#include "base/text/json_error.h"

/* The path from the root to the current value, as a list on the stack. */
struct json_path {
	const struct json_path *up;
	const char *name; /* NULL for an array index */
	size_t index;
};

/* The end of every path. It has no name. */
struct json_root {
	struct json_path path;
	bool *has_unknown;
};

static void unknown_note(const struct json_path *path)
{
	while (path->up)
		path = path->up;
	*container_of(path, const struct json_root, path)->has_unknown = true;
}

static void path_write(const struct json_path *path, struct buf *ret)
{
	if (!path->up)
		return;
	path_write(path->up, ret);
	if (!path->name)
		(void)buf_addf(ret, "[%zu]", path->index);
	else
		(void)buf_addf(ret, "%s%s", ret->len ? "." : "", path->name);
}

static const char *json_kind(const json_t *v)
{
	static const char *const names[] = {
		"an object", "a list", "a string", "a number", "a floating-point number",
		"true",      "false",  "null"};

	return names[json_typeof(v)];
}

/* Sets an error whose message is the path, directly followed by the formatted text. */
static __attribute__((format(printf, 3, 4))) int json_fail(const struct json_path *path,
							   struct err *e, const char *fmt, ...)
{
	auto_buf where = BUF_INIT(200), what = BUF_INIT(ERR_MSG_MAX);
	va_list args;

	path_write(path, &where);
	va_start(args, fmt);
	(void)buf_vaddf(&what, fmt, args);
	va_end(args);
	return err_set(e, -EINVAL, "invalid JSON: %s%s", where.len ? buf_text(&where) : "the body",
		       buf_text(&what));
}

static int json_bad(const struct json_path *path, const char *wanted, const json_t *got,
		    struct err *e)
{
	return json_fail(path, e, " must be %s, not %s", wanted, json_kind(got));
}

static int struct_read(const struct table *t, const json_t *value, void *ret,
		       const struct json_path *path, struct err *e);

static int required_check(const struct table *t, const json_t *value, const struct json_path *path,
			  struct err *e);

static int integer_read(const json_t *v, int64_t min, int64_t max, int64_t *ret,
			const struct json_path *path, struct err *e)
{
	if (!json_is_integer(v))
		return json_bad(path, "an integer", v, e);
	if (json_integer_value(v) < min || json_integer_value(v) > max)
		return json_bad(path,
				max == UINT32_MAX || min == 0 ? "a non-negative integer in range"
							      : "an integer in range",
				v, e);
	*ret = json_integer_value(v);
	return 0;
}

static int text_read(const json_t *v, char **ret, const struct json_path *path, struct err *e)
{
	if (!json_is_string(v))
		return json_bad(path, "a string", v, e);
	str_set(ret, json_string_value(v));
	return 0;
}

static int enum_read(const struct field *f, const json_t *v, int *ret, const struct json_path *path,
		     struct err *e)
{
	auto_buf allowed = BUF_INIT(300);

	if (!json_is_string(v))
		return json_bad(path, "a string", v, e);
	*ret = 0; /* clients send "" for "not set" */
	if (!*json_string_value(v) && !(f->flags & FIELD_REQUIRED))
		return 0;
	for (uint32_t i = 0; i < f->n_names; i++) {
		if (f->names[i] && strcasecmp(f->names[i], json_string_value(v)) == 0) {
			*ret = (int)i;
			return 0;
		}
	}
	for (uint32_t i = 0; i < f->n_names; i++)
		if (str_is_set(f->names[i]))
			(void)buf_addf(&allowed, "%s%s", allowed.len ? ", " : "", f->names[i]);
	return json_fail(path, e, ": \"%.100s\" is not one of %s", json_string_value(v),
			 buf_text(&allowed));
}

/* Go also accepts bytes as an array of numbers. The message does not quote them. */
static int byte_array_read(const json_t *v, struct bytes *ret, const struct json_path *path,
			   struct err *e)
{
	ret->p = secret_new(json_array_size(v) + 1);
	for (size_t i = 0; i < json_array_size(v); i++) {
		const json_t *item = json_array_get(v, i);
		json_int_t n = json_integer_value(item);

		if (!json_is_integer(item) || n < 0 || n > UINT8_MAX)
			return json_fail(path, e, "[%zu] is not a number from 0 to 255", i);
		ret->p[ret->n++] = (uint8_t)n;
	}
	return 0;
}

static int bytes_read(const json_t *v, struct bytes *ret, const struct json_path *path,
		      struct err *e)
{
	const char *s = json_string_value(v), *invalid;
	size_t len;

	if (json_is_array(v))
		return byte_array_read(v, ret, path, e);
	if (!s)
		return json_bad(path, "a string", v, e);
	len = strlen(s);
	ret->p = secret_new(len / 4 * 3 + 3); /* most base64 values in JSON are secrets */
	while (len && strchr("=\r\n", s[len - 1]))
		len--;
	/* Go accepts the lines that base64(1) writes. */
	invalid = base64_decode_to(s, len, true, ret->p, &ret->n);
	if (invalid) /* The value may be a secret, and the message goes to clients and logs. */
		return json_fail(path, e, " is not base64 (at character %td)", invalid - s + 1);
	return 0;
}

static int strings_read(const struct field *f, const json_t *v, struct strs *ret,
			const struct json_path *path, struct err *e)
{
	size_t n = json_array_size(v);

	if ((f->flags & FIELD_ONE) && json_is_string(v)) {
		strs_add(ret, json_string_value(v));
		return 0;
	}
	if (!json_is_array(v))
		return json_bad(path, "a list of strings", v, e);
	if (n || (f->flags & FIELD_GIVEN))
		ret->v = xcalloc(n + 1, sizeof *ret->v);
	for (size_t i = 0; i < n; i++) {
		struct json_path at = {.up = path, .index = i};

		ret->n = i + 1;
		if (json_is_null(json_array_get(v, i))) /* as in Go */
			ret->v[i] = xstrdup("");
		else if (text_read(json_array_get(v, i), &ret->v[i], &at, e) < 0)
			return -EINVAL;
	}
	return 0;
}

static int strmap_read(bool set, const json_t *v, void *ret, const struct json_path *path,
		       struct err *e)
{
	struct strmap m = {0};
	struct strs *names = ret;
	const char *key;
	json_t *item;
	int rc = 0;

	if (!json_is_object(v))
		return json_bad(path, "an object", v, e);
	m.v = xcalloc(json_object_size(v) + 1, sizeof *m.v);
	json_object_foreach ((json_t *)(uintptr_t)v, key, item) {
		struct json_path at = {.up = path, .name = key};

		m.v[m.n].key = xstrdup(key);
		m.v[m.n].value = NULL;
		m.n++;
		if (!set)
			rc = json_is_null(item) ? 0 : text_read(item, &m.v[m.n - 1].value, &at, e);
		if (rc < 0)
			break;
		if (!set && !m.v[m.n - 1].value)
			m.v[m.n - 1].value = xstrdup("");
	}
	strmap_sort(&m);
	if (!set) {
		*(struct strmap *)ret = m;
		return rc;
	}
	for (size_t i = 0; i < m.n; i++)
		strs_add(names, m.v[i].key);
	strmap_done(&m);
	return rc;
}

/* Reads an item of a list or map. As in Go, null stands for an empty object there. */
static int item_read(const struct table *t, const json_t *v, void *ret,
		     const struct json_path *path, struct err *e)
{
	return json_is_null(v) ? required_check(t, v, path, e) : struct_read(t, v, ret, path, e);
}

static int list_read(const struct field *f, const json_t *v, struct table_list *ret,
		     const struct json_path *path, struct err *e)
{
	size_t n = json_array_size(v);

	if (!json_is_array(v))
		return json_bad(path, "a list", v, e);
	ret->v = n ? xcalloc(n, f->sub->size) : NULL;
	ret->n = n;
	for (size_t i = 0; i < n; i++) {
		struct json_path at = {.up = path, .index = i};

		if (item_read(f->sub, json_array_get(v, i), ret->v + i * f->sub->size, &at, e) < 0)
			return -EINVAL;
	}
	return 0;
}

static int map_read(const struct field *f, const json_t *v, struct table_list *ret,
		    const struct json_path *path, struct err *e)
{
	size_t size = map_entry_size(f->sub);
	const char *key;
	json_t *item;

	if (!json_is_object(v))
		return json_bad(path, "an object", v, e);
	ret->v = xcalloc(json_object_size(v) + 1, size);
	json_object_foreach ((json_t *)(uintptr_t)v, key, item) {
		struct json_path at = {.up = path, .name = key};
		char *entry = ret->v + ret->n * size;

		*(char **)entry = xstrdup(key);
		ret->n++;
		if (item_read(f->sub, item, entry + sizeof(char *), &at, e) < 0)
			return -EINVAL;
	}
	map_sort(f->sub, ret);
	return 0;
}

static int number_read(const struct field *f, const json_t *v, void *at,
		       const struct json_path *path, struct err *e)
{
	int64_t n = 0;
	int rc;

	switch (f->type) {
	case FIELD_TYPE_I32:
		rc = integer_read(v, INT32_MIN, INT32_MAX, &n, path, e);
		*(int32_t *)at = (int32_t)n;
		return rc;
	case FIELD_TYPE_U32:
		rc = integer_read(v, 0, UINT32_MAX, &n, path, e);
		*(uint32_t *)at = (uint32_t)n;
		return rc;
	case FIELD_TYPE_I64:
		return integer_read(v, INT64_MIN, INT64_MAX, at, path, e);
	case FIELD_TYPE_U64:
		return integer_read(v, 0, INT64_MAX, at, path, e);
	case FIELD_TYPE_OPT_I64:
	case FIELD_TYPE_OPT_U64:
		*(int64_t **)at = xcalloc(1, sizeof(int64_t));
		return integer_read(v, f->type == FIELD_TYPE_OPT_U64 ? 0 : INT64_MIN, INT64_MAX,
				    *(int64_t **)at, path, e);
	default:
		if (!json_is_number(v))
			return json_bad(path, "a number", v, e);
		*(double *)at = json_number_value(v);
		return 0;
	}
}

static int bool_read(const struct field *f, const json_t *v, void *at, const struct json_path *path,
		     struct err *e)
{
	bool *to = at;

	if (!json_is_boolean(v))
		return json_bad(path, "true or false", v, e);
	if (f->type == FIELD_TYPE_OPT_BOOL)
		to = *(bool **)at = xcalloc(1, sizeof(bool));
	*to = json_is_true(v);
	return 0;
}

static int raw_read(const json_t *v, char **ret)
{
	char *text = json_dumps(v, JSON_COMPACT | JSON_ENCODE_ANY);

	*ret = xstrdup(text ? text : "null");
	free(text);
	return 0;
}

static int field_read(const struct field *f, const json_t *v, void *obj,
		      const struct json_path *path, struct err *e)
{
	void *at = field_at(f, obj);

	field_done(f, obj); /* the input may name a member twice */
	switch (f->type) {
	case FIELD_TYPE_BOOL:
	case FIELD_TYPE_OPT_BOOL:
		return bool_read(f, v, at, path, e);
	case FIELD_TYPE_TIME:
		if (!json_is_string(v))
			return json_bad(path, "a time", v, e);
		if (time_parse(json_string_value(v), at) < 0)
			return json_fail(path, e, ": \"%.100s\" is not an RFC 3339 time",
					 json_string_value(v));
		return 0;
	case FIELD_TYPE_ENUM:
		return enum_read(f, v, at, path, e);
	case FIELD_TYPE_STR:
		return text_read(v, at, path, e);
	case FIELD_TYPE_BYTES:
		return bytes_read(v, at, path, e);
	case FIELD_TYPE_RAW:
		return raw_read(v, at);
	case FIELD_TYPE_STRS:
		return strings_read(f, v, at, path, e);
	case FIELD_TYPE_SET:
	case FIELD_TYPE_STRMAP:
		return strmap_read(f->type == FIELD_TYPE_SET, v, at, path, e);
	case FIELD_TYPE_OBJ:
		return struct_read(f->sub, v, at, path, e);
	case FIELD_TYPE_PTR:
		*(void **)at = xcalloc(1, f->sub->size);
		return struct_read(f->sub, v, *(void **)at, path, e);
	case FIELD_TYPE_LIST:
		return list_read(f, v, at, path, e);
	case FIELD_TYPE_MAP:
		return map_read(f, v, at, path, e);
	default:
		return number_read(f, v, at, path, e);
	}
}

static const struct field *field_named(const struct table *t, const char *name)
{
	/* The first letter, without the bit for its case, rules out most fields. */
	for (const struct field *f = t->fields, *end = f + t->n_fields; f < end; f++)
		if (f->json && (*f->json | 0x20) == (*name | 0x20) &&
		    strcasecmp(f->json, name) == 0)
			return f;
	return NULL;
}

static int required_check(const struct table *t, const json_t *value, const struct json_path *path,
			  struct err *e)
{
	for (const struct field *f = t->fields, *end = f + t->n_fields; f < end; f++) {
		const char *key;
		json_t *item;
		bool found = false;

		if (!(f->flags & FIELD_REQUIRED))
			continue;
		json_object_foreach ((json_t *)(uintptr_t)value, key, item)
			found |= strcasecmp(key, f->json) == 0 && !json_is_null(item);
		if (!found)
			return json_fail(&(struct json_path){.up = path, .name = f->json}, e,
					 " is missing");
	}
	return 0;
}

static int struct_read(const struct table *t, const json_t *value, void *ret,
		       const struct json_path *path, struct err *e)
{
	const char *key;
	json_t *item;

	if (t->transparent)
		return field_read(&t->fields[0], value, ret, path, e);
	if (!json_is_object(value))
		return json_bad(path, "an object", value, e);
	json_object_foreach ((json_t *)(uintptr_t)value, key, item) {
		const struct field *f = field_named(t, key);
		struct json_path at = {.up = path, .name = key};

		if (json_is_null(item))
			continue;
		if (!f)
			unknown_note(path);
		else if (field_read(f, item, ret, &at, e) < 0)
			return -EINVAL;
	}
	return required_check(t, value, path, e);
}

static int root_read(const struct table *t, const json_t *value, void *ret, bool *ret_unknown,
		     struct err *e)
{
	const struct json_root root = {.has_unknown = ret_unknown};
	int rc = struct_read(t, value, ret, &root.path, e);

	if (rc < 0)
		table_done(t, ret);
	return rc;
}

int json_read_value(const struct table *t, const json_t *value, void *ret, struct err *e)
{
	return root_read(t, value, ret, &(bool){false}, e);
}

int json_read_noting(const struct table *t, const char *text, size_t n, void *ret,
		     json_unknown_found *found, void *arg, struct err *e)
{
	bool has_unknown = false;
	struct json_arena_space space;
	struct json_arena arena;
	json_error_t why;
	json_t *value;
	int rc;

	json_arena_begin(&arena, &space, sizeof space);
	value = json_loadb(text, n, JSON_DECODE_ANY, &why);
	arena.open = false; /* what jansson allocates from here on may become part of `ret` */
	if (value)
		rc = root_read(t, value, ret, &has_unknown, e);
	else
		rc = err_set(e, -EINVAL, "invalid JSON: %s (line %d, column %d)",
			     json_error_message(&why), why.line, why.column);
	if (rc == 0 && has_unknown && found)
		found(arg, value);
	json_arena_end(&arena, value);
	return rc;
}

int json_read(const struct table *t, const char *text, size_t n, void *ret, struct err *e)
{
	return json_read_noting(t, text, n, ret, NULL, NULL, e);
}
