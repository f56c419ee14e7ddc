/*
 * The built-in template functions of Go and Docker.
 */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits/template.h"
#include "base/mem.h"
#include "base/template/template_tree.h"
#include "base/text/utf8.h"

#define PRINTF_WIDTH 1000 /* maximum width and precision in printf */

static int argument_error(struct err *e, const char *what)
{
	return err_set(e, -EINVAL, "template: %s", what);
}

static int text_make(struct buf *b, json_t **ret, struct err *e)
{
	*ret = buf_status(b) < 0 ? NULL : json_stringn(buf_text(b), b->len);
	return *ret ? 0 : argument_error(e, "the result is too large or is not valid UTF-8");
}

/* Docker's functions */

/* Returns a copy of a row without its hidden members, whose names begin with a dot. */
static json_t *row_visible(const json_t *row)
{
	json_t *ret = json_object();
	const char *key;
	json_t *v;

	json_object_foreach ((json_t *)(uintptr_t)row, key, v)
		if (*key != '.')
			json_object_set(ret, key, v);
	return ret;
}

static int call_json(json_t **args, size_t n, json_t **ret, struct err *e)
{
	bool row = json_object_get(args[0], ".") != NULL;
	json_t *v = row ? row_visible(args[0]) : json_incref(args[0]);
	auto_free char *text =
		json_dumps(v, JSON_COMPACT | JSON_ENCODE_ANY | (row ? JSON_SORT_KEYS : 0));

	json_decref(v);
	*ret = json_string(text ? text : "null");
	return 0;
}

static int call_split(json_t **args, size_t n, json_t **ret, struct err *e)
{
	const char *text = json_string_value(args[0]), *sign = json_string_value(args[1]);

	if (!text || !sign || !*sign)
		return argument_error(e, "split takes a string and a separator");
	*ret = json_array();
	for (const char *next; (next = strstr(text, sign)); text = next + strlen(sign))
		json_array_append_new(*ret, json_stringn(text, (size_t)(next - text)));
	json_array_append_new(*ret, json_string(text));
	return 0;
}

static int call_join(json_t **args, size_t n, json_t **ret, struct err *e)
{
	auto_buf b = BUF_INIT(LIMIT_TEMPLATE_VALUE);
	const json_t *item;
	size_t i;

	if ((!json_is_array(args[0]) && !json_is_null(args[0])) || !json_is_string(args[1]))
		return argument_error(e, "join takes a list and a separator");
	json_array_foreach (args[0], i, item) {
		if (i)
			(void)buf_adds(&b, json_string_value(args[1]));
		tpl_value_print(item, &b);
	}
	return text_make(&b, ret, e);
}

enum letters { LOWER, UPPER, TITLE };

static int letters_change(const json_t *v, enum letters to, json_t **ret, struct err *e)
{
	auto_free char *text = json_is_string(v) ? xstrdup(json_string_value(v)) : NULL;
	bool begins = true;

	if (!text)
		return argument_error(e, "lower, upper and title take a string");
	for (char *p = text; *p; p++) {
		bool up = to == UPPER || (to == TITLE && begins);

		begins = isspace((unsigned char)*p);
		if (up)
			*p = (char)toupper((unsigned char)*p);
		else if (to == LOWER)
			*p = (char)tolower((unsigned char)*p);
	}
	*ret = json_string(text);
	return 0;
}

static int call_lower(json_t **args, size_t n, json_t **ret, struct err *e)
{
	return letters_change(args[0], LOWER, ret, e);
}

static int call_upper(json_t **args, size_t n, json_t **ret, struct err *e)
{
	return letters_change(args[0], UPPER, ret, e);
}

static int call_title(json_t **args, size_t n, json_t **ret, struct err *e)
{
	return letters_change(args[0], TITLE, ret, e);
}

static int call_truncate(json_t **args, size_t n, json_t **ret, struct err *e)
{
	const char *text = json_string_value(args[0]);
	json_int_t width = json_integer_value(args[1]);
	const char *end = text;

	if (!text || !json_is_integer(args[1]) || width < 0)
		return argument_error(e, "truncate takes a string and a number of characters");
	for (; *end && width > 0; width--)
		for (end++; ((unsigned char)*end & 0xc0) == 0x80;)
			end++;
	*ret = json_stringn(text, (size_t)(end - text));
	return 0;
}

static int call_pad(json_t **args, size_t n, json_t **ret, struct err *e)
{
	auto_buf b = BUF_INIT(LIMIT_TEMPLATE_VALUE);

	if (!json_is_string(args[0]) || !json_is_integer(args[1]) || !json_is_integer(args[2]))
		return argument_error(
			e, "pad takes a string and the numbers of spaces before and after it");
	if (!json_string_length(args[0])) {
		*ret = json_string("");
		return 0;
	}
	(void)buf_addf(&b, "%*s%s%*s", (int)MIN_OF(json_integer_value(args[1]), 1000), "",
		       json_string_value(args[0]), (int)MIN_OF(json_integer_value(args[2]), 1000),
		       "");
	return text_make(&b, ret, e);
}

/* Go's functions */

static int call_not(json_t **args, size_t n, json_t **ret, struct err *e)
{
	*ret = json_boolean(!tpl_value_true(args[0]));
	return 0;
}

static int call_len(json_t **args, size_t n, json_t **ret, struct err *e)
{
	const json_t *v = args[0];

	if (!json_is_string(v) && !json_is_array(v) && !json_is_object(v) && !json_is_null(v))
		return argument_error(e, "len takes a string, a list or a map");
	*ret = json_integer((json_int_t)(json_is_string(v)  ? json_string_length(v)
					 : json_is_array(v) ? json_array_size(v)
							    : json_object_size(v)));
	return 0;
}

/* As in Go, a map of strings yields "" for a missing key. */
static json_t *map_get(json_t *map, const char *key)
{
	json_t *found = json_object_get(map, key);
	json_t *any = json_object_iter_value(json_object_iter(map));

	if (found)
		return json_incref(found);
	return !any || json_is_string(any) ? json_string("") : json_null();
}

static int call_index(json_t **args, size_t n, json_t **ret, struct err *e)
{
	json_t *at = json_incref(args[0]), *next;

	for (size_t i = 1; i < n; i++) {
		if (json_is_string(args[i]) && (json_is_object(at) || json_is_null(at)))
			next = map_get(at, json_string_value(args[i]));
		else if (json_is_integer(args[i]) && json_is_array(at))
			next = json_incref(json_array_get(at, (size_t)json_integer_value(args[i])));
		else
			next = NULL;
		json_decref(at);
		if (!next)
			return argument_error(e,
					      "index out of range or of the wrong type: use a list "
					      "and a valid position, or a map and a string");
		at = next;
	}
	*ret = at;
	return 0;
}

static int call_slice(json_t **args, size_t n, json_t **ret, struct err *e)
{
	size_t len =
		json_is_array(args[0]) ? json_array_size(args[0]) : json_string_length(args[0]);
	size_t from = n > 1 ? (size_t)json_integer_value(args[1]) : 0;
	size_t to = n > 2 ? (size_t)json_integer_value(args[2]) : len;

	if ((!json_is_array(args[0]) && !json_is_string(args[0])) || to > len || from > to)
		return argument_error(
			e, "slice takes a string or a list, and positions within its length");
	if (json_is_string(args[0])) {
		*ret = json_stringn(json_string_value(args[0]) + from, to - from);
		return *ret ? 0 : argument_error(e, "slice splits a UTF-8 character");
	}
	*ret = json_array();
	for (; from < to; from++)
		json_array_append(*ret, json_array_get(args[0], from));
	return 0;
}

/* As in Go, print puts a space between two operands only if neither is a string. */
static int call_print(json_t **args, size_t n, json_t **ret, struct err *e)
{
	auto_buf b = BUF_INIT(LIMIT_TEMPLATE_VALUE);

	for (size_t i = 0; i < n; i++) {
		if (i && !json_is_string(args[i]) && !json_is_string(args[i - 1]))
			(void)buf_addc(&b, ' ');
		tpl_value_print(args[i], &b);
	}
	return text_make(&b, ret, e);
}

static int call_println(json_t **args, size_t n, json_t **ret, struct err *e)
{
	auto_buf b = BUF_INIT(LIMIT_TEMPLATE_VALUE);

	for (size_t i = 0; i < n; i++) {
		if (i)
			(void)buf_addc(&b, ' ');
		tpl_value_print(args[i], &b);
	}
	(void)buf_addc(&b, '\n');
	return text_make(&b, ret, e);
}

/* A format specification such as "%-10.2f". */
struct form {
	bool left, zeros, plus;
	int width, digits; /* `digits` is -1 if no precision was given */
	char verb;
};

/* Parses what follows a '%' and advances `*at` past the verb. */
static bool form_read(const char **at, struct form *ret)
{
	const char *p = *at;
	char *end;

	*ret = (struct form){.digits = -1};
	for (; *p && strchr("-0+ #", *p); p++) {
		ret->left |= *p == '-';
		ret->zeros |= *p == '0';
		ret->plus |= *p == '+';
	}
	ret->width = (int)strtoul(p, &end, 10);
	if (*end == '.')
		ret->digits = (int)strtoul(end + 1, &end, 10);
	ret->verb = *end;
	*at = end + 1;
	return *end && ret->width >= 0 && ret->width <= PRINTF_WIDTH && ret->digits >= -1 &&
	       ret->digits <= PRINTF_WIDTH;
}

static int number_format(struct buf *b, const struct form *f, const json_t *v, struct err *e)
{
	long long whole = json_integer_value(v);
	double real = json_number_value(v);
	int digits = f->digits < 0 ? 6 : f->digits;

	if (f->plus && real >= 0)
		(void)buf_addc(b, '+');
	if (f->verb == 'd' && json_is_integer(v))
		return buf_addf(b, "%lld", whole);
	if (f->verb == 'x' && json_is_integer(v))
		return buf_addf(b, "%llx", whole);
	if (f->verb == 'X' && json_is_integer(v))
		return buf_addf(b, "%llX", whole);
	if (f->verb == 'o' && json_is_integer(v))
		return buf_addf(b, "%llo", whole);
	if (f->verb == 'f' && json_is_real(v))
		return buf_addf(b, "%.*f", digits, real);
	if (f->verb == 'e' && json_is_real(v))
		return buf_addf(b, "%.*e", digits, real);
	return argument_error(e, "printf: the verb does not match the type of its argument");
}

static int verb_print(struct buf *b, const struct form *f, const json_t *v, struct err *e)
{
	auto_buf text = BUF_INIT(LIMIT_TEMPLATE_VALUE);
	size_t len;
	int blanks;

	if (f->verb == 'q' && json_is_string(v))
		(void)json_quote(&text, json_string_value(v), json_string_length(v));
	else if (strchr("svqtg", f->verb))
		tpl_value_print(v, &text);
	else if (number_format(&text, f, v, e) < 0)
		return e->code;
	if (f->verb == 's' && f->digits >= 0 && (size_t)f->digits < text.len)
		buf_cut(&text, (size_t)f->digits);
	len = utf8_count(buf_text(&text));
	blanks = len < (size_t)f->width ? f->width - (int)len : 0;
	for (int i = 0; i < blanks && !f->left; i++)
		(void)buf_addc(b, f->zeros ? '0' : ' ');
	(void)buf_add(b, buf_text(&text), text.len);
	return buf_addf(b, "%*s", f->left ? blanks : 0, "");
}

static int call_printf(json_t **args, size_t n, json_t **ret, struct err *e)
{
	auto_buf b = BUF_INIT(LIMIT_TEMPLATE_VALUE);
	const char *p = json_string_value(args[0]);
	size_t used = 1;
	struct form f;

	if (!p)
		return argument_error(e, "printf takes a format string as its first argument");
	while (*p) {
		if (*p != '%' || p[1] == '%') {
			(void)buf_addc(&b, *p);
			p += *p == '%' ? 2 : 1;
			continue;
		}
		p++;
		if (!form_read(&p, &f) || used >= n)
			return argument_error(
				e, "printf: the format is invalid or does not match its arguments");
		if (verb_print(&b, &f, args[used++], e) < 0)
			return -EINVAL;
	}
	return used == n ? text_make(&b, ret, e)
			 : argument_error(
				   e,
				   "printf: the format is invalid or does not match its arguments");
}

/* Comparisons */

static int fn_compare(const json_t *a, const json_t *b, int *ret, struct err *e)
{
	if (json_is_number(a) && json_is_number(b)) {
		double x = json_number_value(a), y = json_number_value(b);

		*ret = (x > y) - (x < y);
	} else if (json_is_string(a) && json_is_string(b)) {
		*ret = strcmp(json_string_value(a), json_string_value(b));
	} else {
		return argument_error(e, "cannot compare values of different types");
	}
	return 0;
}

static int is_equal(const json_t *a, const json_t *b, bool *ret, struct err *e)
{
	int order = 1;
	int rc = 0;

	if (json_is_boolean(a) && json_is_boolean(b))
		*ret = json_is_true(a) == json_is_true(b);
	else if (json_is_null(a) || json_is_null(b))
		*ret = json_is_null(a) && json_is_null(b);
	else {
		rc = fn_compare(a, b, &order, e);
		*ret = order == 0;
	}
	return rc;
}

/* Tests whether the first argument equals any of the others. */
static int call_eq(json_t **args, size_t n, json_t **ret, struct err *e)
{
	bool same = false;

	for (size_t i = 1; i < n && !same; i++)
		if (is_equal(args[0], args[i], &same, e) < 0)
			return e->code;
	*ret = json_boolean(same);
	return 0;
}

static int call_ne(json_t **args, size_t n, json_t **ret, struct err *e)
{
	bool same = false;
	int rc = is_equal(args[0], args[1], &same, e);

	*ret = rc == 0 ? json_boolean(!same) : NULL;
	return rc;
}

#define ORDER(name, sign)                                                            \
	static int call_##name(json_t **args, size_t n, json_t **ret, struct err *e) \
	{                                                                            \
		int order = 0;                                                       \
		int rc = fn_compare(args[0], args[1], &order, e);                    \
                                                                                     \
		*ret = rc == 0 ? json_boolean(order sign 0) : NULL;                  \
		return rc;                                                           \
	}
ORDER(lt, <)
ORDER(le, <=)
ORDER(gt, >)
ORDER(ge, >=)

static const struct tpl_function functions[] = {
	{"and", 1, -1, NULL, false}, /* `and` and `or` short-circuit in template.c */
	{"or", 1, -1, NULL, false},
	{"eq", 2, -1, call_eq, false},
	{"ge", 2, 2, call_ge, false},
	{"gt", 2, 2, call_gt, false},
	{"index", 1, -1, call_index, true},
	{"join", 2, 2, call_join, true},
	{"json", 1, 1, call_json, true},
	{"le", 2, 2, call_le, false},
	{"len", 1, 1, call_len, false},
	{"lower", 1, 1, call_lower, true},
	{"lt", 2, 2, call_lt, false},
	{"ne", 2, 2, call_ne, false},
	{"not", 1, 1, call_not, false},
	{"pad", 3, 3, call_pad, true},
	{"print", 0, -1, call_print, false},
	{"printf", 1, -1, call_printf, false},
	{"println", 0, -1, call_println, false},
	{"slice", 1, 3, call_slice, false},
	{"split", 2, 2, call_split, true},
	{"title", 1, 1, call_title, true},
	{"truncate", 2, 2, call_truncate, true},
	{"upper", 1, 1, call_upper, true},
};

const struct tpl_function *tpl_function_find(const char *name)
{
	for (size_t i = 0; i < ARRAY_LEN(functions); i++)
		if (strcmp(functions[i].name, name) == 0)
			return &functions[i];
	return NULL;
}
