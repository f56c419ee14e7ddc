/*
 * Fast decoding of compact JSON. See json_scan.h.
 *
 * Building jansson's tree is most of json_read()'s cost. This scanner fills the struct directly,
 * but knows only the common forms: known members, each once, no indentation, and ASCII strings
 * without escapes. Its functions return false for anything else. The enclosing field then goes to
 * the general reader, which alone decides what is an error.
 */
#include "base/table/json_scan.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/table/table_impl.h"

#define SCAN_DIGITS_MAX 18 /* so many cannot overflow an int64_t */
#define SCAN_FIELDS_MAX 128

struct scanner {
	const char *at, *end;
};

static inline bool scan_literal(struct scanner *s, const char *text)
{
	size_t n = strlen(text);

	if ((size_t)(s->end - s->at) < n || memcmp(s->at, text, n) != 0)
		return false;
	s->at += n;
	return true;
}

/* Python writes a space after each comma and colon. */
static inline bool scan_separator(struct scanner *s, const char *text)
{
	if (!scan_literal(s, text))
		return false;
	(void)scan_literal(s, " ");
	return true;
}

static bool scan_string(struct scanner *s, char **ret)
{
	size_t n;

	if (!scan_literal(s, "\""))
		return false;
	n = json_plain_length((const unsigned char *)s->at, (size_t)(s->end - s->at));
	*ret = xstrndup(s->at, n);
	s->at += n;
	return scan_literal(s, "\"");
}

/* Reads an integer from 0 to `max`, which must end its member. */
static bool scan_number(struct scanner *s, int64_t max, int64_t *ret)
{
	const char *start = s->at;

	*ret = 0;
	if (!scan_literal(s, "0"))
		while (s->at < s->end && s->at - start < SCAN_DIGITS_MAX && *s->at >= '0' &&
		       *s->at <= '9')
			*ret = *ret * 10 + (*s->at++ - '0');
	return s->at > start && s->at < s->end && (*s->at == ',' || *s->at == '}') && *ret <= max;
}

static bool scan_time(struct scanner *s, int64_t *ret)
{
	auto_free char *text = NULL;

	return scan_string(s, &text) && time_parse(text, ret) == 0;
}

/* Appends a zeroed item. The capacity is a power of two, and a zeroed item always follows. */
static void *scan_item_add(struct table_list *list, size_t size)
{
	size_t n = ++list->n;

	if ((n & (n - 1)) == 0)
		list->v = xreallocarray(list->v, 2 * n, size);
	return memset(list->v + (n - 1) * size, 0, 2 * size);
}

static bool scan_struct(struct scanner *s, const struct table *t, void *obj);

static bool scan_list(struct scanner *s, const struct field *f, struct table_list *list)
{
	if (scan_literal(s, "[]"))
		return !(f->flags & FIELD_GIVEN);
	if (!scan_literal(s, "["))
		return false;
	do {
		if (f->sub ? !scan_struct(s, f->sub, scan_item_add(list, f->sub->size))
			   : !scan_string(s, scan_item_add(list, sizeof(char *))))
			return false;
	} while (scan_separator(s, ","));
	return scan_literal(s, "]");
}

/* Reads a map of structs or strings, whose keys must be sorted. */
static bool scan_map(struct scanner *s, const struct field *f, struct table_list *map)
{
	size_t size = f->sub ? map_entry_size(f->sub) : sizeof(struct strmap_entry);
	const char *previous = "";

	if (scan_literal(s, "{}"))
		return true;
	if (!scan_literal(s, "{"))
		return false;
	do {
		char **key = scan_item_add(map, size);

		if (!scan_string(s, key) || strcmp(previous, *key) >= 0 || !scan_separator(s, ":"))
			return false;
		if (f->sub ? !scan_struct(s, f->sub, key + 1) : !scan_string(s, key + 1))
			return false;
		previous = *key;
	} while (scan_separator(s, ","));
	return scan_literal(s, "}");
}

static bool scan_value(struct scanner *s, const struct field *f, void *at)
{
	int64_t number;

	switch (f->type) {
	case FIELD_TYPE_BOOL:
		*(bool *)at = scan_literal(s, "true");
		return *(bool *)at || scan_literal(s, "false");
	case FIELD_TYPE_I32:
	case FIELD_TYPE_U32:
		if (!scan_number(s, INT32_MAX, &number))
			return false;
		*(int32_t *)at = (int32_t)number;
		return true;
	case FIELD_TYPE_I64:
	case FIELD_TYPE_U64:
		return scan_number(s, INT64_MAX, at);
	case FIELD_TYPE_OPT_I64:
	case FIELD_TYPE_OPT_U64:
		*(int64_t **)at = xmalloc(sizeof(int64_t));
		return scan_number(s, INT64_MAX, *(int64_t **)at);
	case FIELD_TYPE_TIME:
		return scan_time(s, at);
	case FIELD_TYPE_STR:
		return scan_string(s, at);
	case FIELD_TYPE_STRS:
	case FIELD_TYPE_LIST:
		return scan_list(s, f, at);
	case FIELD_TYPE_STRMAP:
	case FIELD_TYPE_MAP:
		return scan_map(s, f, at);
	case FIELD_TYPE_OBJ:
		return scan_struct(s, f->sub, at);
	case FIELD_TYPE_PTR:
		*(void **)at = xcalloc(1, f->sub->size);
		return scan_struct(s, f->sub, *(void **)at);
	default:
		return false;
	}
}

/* Reads a field's value, with the general reader if necessary. That frees a partial result. */
static bool scan_field(struct scanner *s, const struct field *f, void *obj)
{
	const struct table alone = {.fields = f, .n_fields = 1, .transparent = true};
	const char *start = s->at;
	json_error_t stop;
	json_t *value;
	bool ok;

	if (scan_value(s, f, field_at(f, obj)))
		return true;
	value = json_loadb(start, (size_t)(s->end - start),
			   JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK, &stop);
	ok = value && !json_is_null(value) && json_read_value(&alone, value, obj, NULL) == 0;
	if (ok)
		s->at = start + stop.position;
	json_decref(value);
	return ok;
}

/* Reads a member's name and colon. Returns its row, which is searched from `from` on, or -1. */
static int scan_name(struct scanner *s, const struct table *t, size_t from)
{
	if (!scan_literal(s, "\"") || s->at == s->end)
		return -1;
	for (size_t i = from; i < from + t->n_fields; i++) {
		size_t row = i < t->n_fields ? i : i - t->n_fields;
		const char *name = t->fields[row].json;
		struct scanner next = *s;

		if (name && *name == *s->at && scan_literal(&next, name) &&
		    scan_separator(&next, "\":")) {
			*s = next;
			return (int)row;
		}
	}
	return -1;
}

static bool scan_struct(struct scanner *s, const struct table *t, void *obj)
{
	bool seen[SCAN_FIELDS_MAX] = {0};

	if (t->transparent)
		return scan_field(s, &t->fields[0], obj);
	if (t->n_fields > SCAN_FIELDS_MAX || !scan_literal(s, "{"))
		return false;
	for (int row = -1; !scan_literal(s, "}");) {
		if (row >= 0 && !scan_separator(s, ","))
			return false;
		row = scan_name(s, t, (size_t)row + 1);
		if (row < 0 || seen[row])
			return false;
		seen[row] = !scan_literal(s, "null");
		if (seen[row] && !scan_field(s, &t->fields[row], obj))
			return false;
	}
	for (size_t i = 0; i < t->n_fields; i++)
		if ((t->fields[i].flags & FIELD_REQUIRED) && !seen[i])
			return false;
	return true;
}

int json_scan(const struct table *t, const char *text, size_t n, void *ret, struct err *e)
{
	struct scanner s = {text, text + n};

	if (n > 0 && text[n - 1] == '\n') /* as Go's encoder writes it */
		s.end--;
	if (scan_struct(&s, t, ret) && s.at == s.end)
		return 0;
	table_done(t, ret);
	return json_read(t, text, n, ret, e);
}
