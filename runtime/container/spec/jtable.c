/*
 * Table-driven JSON: parsing and freeing.
 *
 * Types are checked strictly, and every error names the property by its path. See jtable.h.
 */
#include "runtime/container/spec/jtable.h"

#include <string.h>

#include "base/limits/container.h"
#include "base/mem.h"
#include "base/table/json_memory.h"

#define PATH_MAX_LEN 256

/*
 * The parsed tree is kept in one block. Small blocks would be scattered over the heap, and malloc's
 * cache of them would keep their pages in a shim for the container's whole life.
 */
#define TREE_BYTES (64 * 1024)

#define LOAD_FLAGS (JSON_REJECT_DUPLICATES | JSON_DECODE_ANY)

struct jt_reader {
	bool strict;
	struct err *e;
	char path[PATH_MAX_LEN]; /* "config.json: linux.resources" */
	size_t len;
};

static int read_object(struct jt_reader *r, const struct jt_type *t, json_t *o, void *p);

void jt_init(const struct jt_type *t, void *p)
{
	memset(p, 0, t->size);
	for (const struct jt_field *f = t->fields; f->name; f++) {
		char *at = (char *)p + f->off;

		if (f->kind == JT_I64)
			*(int64_t *)at = SPEC_UNSET;
		else if (f->kind == JT_OBJ)
			jt_init(f->type, at);
	}
}

static void done_field(const struct jt_field *f, char *at)
{
	struct jt_list *l = (struct jt_list *)at;

	switch (f->kind) {
	case JT_STR:
		free(*(char **)at);
		break;
	case JT_STRS:
		spec_strs_done((struct spec_strs *)at);
		break;
	case JT_U32S:
		free(l->v);
		break;
	case JT_PAIRS:
		for (size_t i = 0; i < l->n; i++) {
			free(((struct spec_pair *)l->v)[i].key);
			free(((struct spec_pair *)l->v)[i].value);
		}
		free(l->v);
		break;
	case JT_OBJ:
		jt_done(f->type, at);
		break;
	case JT_MAP:
		for (size_t i = 0; i < l->n; i++)
			free(*(char **)((char *)l->v + i * f->type->size));
		/* fall through */
	case JT_OBJS:
		for (size_t i = 0; i < l->n; i++)
			jt_done(f->type, (char *)l->v + i * f->type->size);
		free(l->v);
		break;
	default:
		break;
	}
}

void jt_done(const struct jt_type *t, void *p)
{
	for (const struct jt_field *f = t->fields; f->name; f++)
		done_field(f, (char *)p + f->off);
	jt_init(t, p);
}

static int bad(struct jt_reader *r, const char *name, const char *must)
{
	return err_set(r->e, -EINVAL, "%s%s %s", r->path, name, must);
}

static int read_strs(struct jt_reader *r, const char *name, json_t *v, struct spec_strs *ret)
{
	size_t i;
	json_t *item;

	if (!json_is_array(v))
		return bad(r, name, "must be a list of strings");
	json_array_foreach (v, i, item) {
		if (!json_is_string(item) ||
		    strlen(json_string_value(item)) != json_string_length(item))
			return bad(r, name, "must be a list of strings");
		spec_strs_add(ret, json_string_value(item));
	}
	return 0;
}

static int read_u32s(struct jt_reader *r, const char *name, json_t *v, struct spec_u32s *ret)
{
	size_t i;
	json_t *item;

	if (!json_is_array(v))
		return bad(r, name, "must be a list of numbers");
	json_array_foreach (v, i, item) {
		double d = json_number_value(item);

		if (!json_is_number(item) || d < 0 || d > UINT32_MAX || d != __builtin_trunc(d))
			return bad(r, name, "must be a list of integers from 0 to 2^32-1");
		spec_u32s_add(ret, (uint32_t)d);
	}
	return 0;
}

static int read_pairs(struct jt_reader *r, const char *name, json_t *v, struct spec_pairs *ret)
{
	const char *key;
	json_t *item;

	if (!json_is_object(v))
		return bad(r, name, "must be an object of strings");
	json_object_foreach (v, key, item) {
		if (!json_is_string(item))
			return bad(r, name, "must be an object of strings");
		spec_pairs_add(ret, key, json_string_value(item));
	}
	return 0;
}

static size_t path_push(struct jt_reader *r, const char *name, long index)
{
	size_t old = r->len;
	int n;

	if (index < 0)
		n = snprintf(r->path + r->len, sizeof(r->path) - r->len, "%s.", name);
	else
		n = snprintf(r->path + r->len, sizeof(r->path) - r->len, "%s[%ld].", name, index);
	r->len = MIN_OF(r->len + (size_t)n, sizeof(r->path) - 1);
	return old;
}

static void path_pop(struct jt_reader *r, size_t old)
{
	r->len = old;
	r->path[old] = 0;
}

/* Allocates a list with the capacity that spec_add_*() assumes: the next power of two. */
static void *list_alloc(size_t n, size_t size)
{
	size_t capacity = 1;

	while (capacity < n)
		capacity *= 2;
	return xcalloc(capacity, size);
}

static int read_objects(struct jt_reader *r, const struct jt_field *f, json_t *v,
			struct jt_list *ret)
{
	size_t i;
	json_t *item;

	if (!json_is_array(v))
		return bad(r, f->name, "must be a list of objects");
	ret->v = list_alloc(json_array_size(v), f->type->size);
	json_array_foreach (v, i, item) {
		void *at = (char *)ret->v + i * f->type->size;
		size_t old;
		int rc;

		if (!json_is_object(item))
			return bad(r, f->name, "must be a list of objects");
		jt_init(f->type, at);
		ret->n = i + 1;
		old = path_push(r, f->name, (long)i);
		rc = read_object(r, f->type, item, at);
		path_pop(r, old);
		if (rc < 0)
			return rc;
	}
	return 0;
}

static int read_map(struct jt_reader *r, const struct jt_field *f, json_t *v, struct jt_list *ret)
{
	const char *key;
	json_t *item;

	if (!json_is_object(v))
		return bad(r, f->name, "must be an object of objects");
	ret->v = list_alloc(json_object_size(v), f->type->size);
	json_object_foreach (v, key, item) {
		void *at = (char *)ret->v + ret->n * f->type->size;
		size_t old, inner;
		int rc;

		if (!json_is_object(item))
			return bad(r, f->name, "must be an object of objects");
		jt_init(f->type, at);
		*(char **)at = xstrdup(key);
		ret->n++;
		old = path_push(r, f->name, -1);
		inner = path_push(r, key, -1);
		rc = read_object(r, f->type, item, at);
		path_pop(r, inner);
		path_pop(r, old);
		if (rc < 0)
			return rc;
	}
	return 0;
}

/* Returns whether the text starts with an integer that jansson cannot represent. */
static bool is_large_integer(const char *text)
{
	char *end;

	errno = 0;
	(void)strtoll(text, &end, 10);
	return errno == ERANGE && *end != '.' && *end != 'e' && *end != 'E';
}

/*
 * Parses JSON whose large integers become strings. As reals they would be rounded, which would
 * change the masks of seccomp rules, for example. Go programs write 2^64-1 for "no limit".
 */
static json_t *load_with_large_integers(const char *json, size_t n, json_error_t *error)
{
	auto_buf quoted = BUF_INIT(2 * n + 1);
	auto_free char *text = xcalloc(1, n + 2);
	bool in_string = false;

	memcpy(text, json, n);
	for (size_t at = 0, len; at < n; at += len) {
		size_t number = in_string ? 0 : strspn(text + at, "0123456789+-.eE");

		len = number ? number : text[at] == '\\' ? 2 : 1;
		in_string ^= text[at] == '"';
		if (number && is_large_integer(text + at))
			(void)buf_addf(&quoted, "\"%.*s\"", (int)len, text + at);
		else
			(void)buf_add(&quoted, text + at, len);
	}
	return json_loadb(buf_text(&quoted), quoted.len, LOAD_FLAGS, error);
}

/* Tools such as jq round 2^64-1 up, so an unsigned field accepts that too, and also -1. */
static int read_number(struct jt_reader *r, const struct jt_field *f, json_t *v, char *at)
{
	const char *large = json_string_value(v);
	char *end = NULL;
	double d = large ? strtod(large, &end) : json_number_value(v);

	if (large ? *end || !is_large_integer(large)
		  : !json_is_number(v) || d != __builtin_trunc(d))
		return bad(r, f->name, "must be an integer");
	if (f->kind == JT_U64    ? d < -1 || d > 0x1p64
	    : json_is_integer(v) ? json_integer_value(v) == SPEC_UNSET
				 : __builtin_fabs(d) >= 0x1p63)
		return bad(r, f->name, "is out of range");
	if (json_is_integer(v))
		*(int64_t *)at = json_integer_value(v);
	else if (large)
		*(uint64_t *)at = strtoull(large, NULL, 10);
	else if (d < 0x1p63)
		*(int64_t *)at = (int64_t)d;
	else
		*(uint64_t *)at = d < 0x1p64 ? (uint64_t)d : UINT64_MAX;
	return 0;
}

static bool json_is_empty(const json_t *v)
{
	return json_is_null(v) || json_is_false(v) ||
	       (json_is_array(v) && json_array_size(v) == 0) ||
	       (json_is_object(v) && json_object_size(v) == 0) ||
	       (json_is_string(v) && json_string_length(v) == 0);
}

/* Applies LIMIT_SPEC_LIST to the kinds of field that are lists or maps. */
static int length_check(struct jt_reader *r, const struct jt_field *f, const json_t *v)
{
	size_t n = 0;

	if (f->kind == JT_STRS || f->kind == JT_U32S || f->kind == JT_OBJS)
		n = json_array_size(v);
	else if (f->kind == JT_PAIRS || f->kind == JT_MAP)
		n = json_object_size(v);
	if (n <= LIMIT_SPEC_LIST)
		return 0;
	return err_set(r->e, -EINVAL, "%s%s has %zu entries, but at most %d are allowed", r->path,
		       f->name, n, LIMIT_SPEC_LIST);
}

static int read_field(struct jt_reader *r, const struct jt_field *f, json_t *v, void *p)
{
	char *at = (char *)p + f->off;
	size_t old;
	int rc = length_check(r, f, v);

	if (rc < 0)
		return rc;
	switch (f->kind) {
	case JT_STR:
		if (!json_is_string(v) || strlen(json_string_value(v)) != json_string_length(v))
			return bad(r, f->name, "must be a string");
		*(char **)at = xstrdup(json_string_value(v));
		return 0;
	case JT_BOOL:
		if (!json_is_boolean(v))
			return bad(r, f->name, "must be true or false");
		*(bool *)at = json_is_true(v);
		return 0;
	case JT_I64:
	case JT_U64:
		return read_number(r, f, v, at);
	case JT_STRS:
		return read_strs(r, f->name, v, (struct spec_strs *)at);
	case JT_U32S:
		return read_u32s(r, f->name, v, (struct spec_u32s *)at);
	case JT_PAIRS:
		return read_pairs(r, f->name, v, (struct spec_pairs *)at);
	case JT_OBJ:
		if (!json_is_object(v))
			return bad(r, f->name, "must be an object");
		if (f->has)
			*((bool *)((char *)p + f->has - 1)) = true;
		old = path_push(r, f->name, -1);
		rc = read_object(r, f->type, v, at);
		path_pop(r, old);
		return rc;
	case JT_OBJS:
		return read_objects(r, f, v, (struct jt_list *)at);
	case JT_MAP:
		return read_map(r, f, v, (struct jt_list *)at);
	case JT_NO:
		if (json_is_empty(v))
			return 0;
		return err_set(r->e, -ENOSYS, "%s%s is not supported", r->path, f->name);
	case JT_SKIP:
		return 0;
	}
	return 0;
}

static int read_object(struct jt_reader *r, const struct jt_type *t, json_t *o, void *p)
{
	const char *key;
	json_t *v;

	json_object_foreach (o, key, v) {
		const struct jt_field *f = t->fields;
		int rc;

		while (f->name && strcmp(f->name, key) != 0)
			f++;
		if (!f->name) {
			if (!r->strict)
				continue;
			return err_set(r->e, -EINVAL, "%s%.64s is not a known property", r->path,
				       key);
		}
		if (json_is_null(v))
			continue;
		rc = read_field(r, f, v, p);
		if (rc < 0)
			return rc;
	}
	return 0;
}

static int read_root(struct jt_reader *r, const struct jt_type *t, const char *json, size_t n,
		     const char *what, void *p)
{
	auto_free void *space = xmalloc(TREE_BYTES);
	struct json_arena arena;
	json_error_t je;
	json_t *root;
	int rc;

	json_arena_begin(&arena, space, TREE_BYTES);
	root = json_loadb(json, n, LOAD_FLAGS, &je);
	if (!root && json_error_code(&je) == json_error_numeric_overflow)
		root = load_with_large_integers(json, n, &je);
	if (!root)
		rc = err_set(r->e, -EINVAL, "%s, line %d: %s", what, je.line, je.text);
	else if (!json_is_object(root))
		rc = err_set(r->e, -EINVAL, "%s must be a JSON object", what);
	else
		rc = read_object(r, t, root, p);
	json_arena_end(&arena, root);
	return rc;
}

int jt_parse(const struct jt_type *t, const char *json, size_t n, bool strict, const char *what,
	     void *p, struct err *e)
{
	struct jt_reader r = {.strict = strict, .e = e};
	int rc;

	jt_init(t, p);
	if (n > LIMIT_SPEC_JSON)
		return err_set(e, -EINVAL, "%s is larger than %u bytes", what, LIMIT_SPEC_JSON);
	r.len = (size_t)snprintf(r.path, sizeof(r.path), "%s: ", what);
	rc = read_root(&r, t, json, n, what, p);
	if (rc < 0)
		jt_done(t, p);
	return rc;
}
