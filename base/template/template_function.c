/*
 * The built-in template functions of Go, Docker's CLI and Swarm.
 *
 * Those of Go and Swarm may handle secrets. They copy a value only to a JSON string or to the
 * caller's buffer, and never quote one in a message.
 */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/template/template_tree.h"
#include "base/text/utf8.h"

#define PRINTF_WIDTH 1000 /* maximum width and precision in printf */

static int argument_error(struct err *e, const char *what)
{
	return err_set(e, -EINVAL, "template: %s", what);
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

static int call_join(json_t **args, size_t n, struct buf *b, struct err *e)
{
	const json_t *item;
	size_t i;

	if ((!json_is_array(args[0]) && !json_is_null(args[0])) || !json_is_string(args[1]))
		return argument_error(e, "join takes a list and a separator");
	json_array_foreach (args[0], i, item) {
		if (i)
			tpl_value_print(args[1], b);
		tpl_value_print(item, b);
	}
	return 0;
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

/* printf() would take a negative width as a positive one, of any size. */
static int pad_width(const json_t *v)
{
	return (int)MIN_OF(MAX_OF(json_integer_value(v), 0), PRINTF_WIDTH);
}

static int call_pad(json_t **args, size_t n, struct buf *b, struct err *e)
{
	if (!json_is_string(args[0]) || !json_is_integer(args[1]) || !json_is_integer(args[2]))
		return argument_error(
			e, "pad takes a string and the numbers of spaces before and after it");
	if (!json_string_length(args[0]))
		return 0;
	(void)buf_addf(b, "%*s%s%*s", pad_width(args[1]), "", json_string_value(args[0]),
		       pad_width(args[2]), "");
	return 0;
}

/* Swarm's join takes the separator first, and then any number of strings. */
static int call_join_strings(json_t **args, size_t n, struct buf *b, struct err *e)
{
	for (size_t i = 0; i < n; i++) {
		if (!json_is_string(args[i]))
			return argument_error(e, "join takes a separator and strings");
		if (i > 1)
			tpl_value_print(args[0], b);
		if (i > 0)
			tpl_value_print(args[i], b);
	}
	return 0;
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

	if (json_is_number(v) || json_is_boolean(v) || tpl_is_struct(v))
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

static size_t sequence_length(const json_t *v)
{
	return json_is_array(v) ? json_array_size(v) : json_string_length(v);
}

static int item_get(json_t *v, const json_t *key, json_t **ret, struct err *e)
{
	size_t i = (size_t)json_integer_value(key);

	if (json_is_string(key) && (json_is_object(v) || json_is_null(v)) && !tpl_is_struct(v))
		*ret = map_get(v, json_string_value(key));
	else if (!json_is_integer(key) || (!json_is_array(v) && !json_is_string(v)))
		return argument_error(e,
				      "index takes a list and a position, or a map and a string");
	else if (i >= sequence_length(v))
		return err_set(e, -ERANGE, "template: index out of range");
	else if (json_is_array(v))
		*ret = json_incref(json_array_get(v, i));
	else
		*ret = json_integer((unsigned char)json_string_value(v)[i]);
	return 0;
}

static int call_index(json_t **args, size_t n, json_t **ret, struct err *e)
{
	json_t *at = json_incref(args[0]);

	for (size_t i = 1; i < n; i++) {
		json_t *next = NULL;
		int rc = item_get(at, args[i], &next, e);

		json_decref(at);
		if (rc < 0)
			return rc;
		at = next;
	}
	*ret = at;
	return 0;
}

static int call_slice(json_t **args, size_t n, json_t **ret, struct err *e)
{
	size_t len = sequence_length(args[0]);
	size_t from = n > 1 ? (size_t)json_integer_value(args[1]) : 0;
	size_t to = n > 2 ? (size_t)json_integer_value(args[2]) : len;

	if ((!json_is_array(args[0]) && !json_is_string(args[0])) ||
	    (n > 1 && (!json_is_integer(args[1]) || !json_is_integer(args[n - 1]))))
		return argument_error(e, "slice takes a string or a list, and positions");
	if (to > len || from > to)
		return err_set(e, -ERANGE,
			       "template: slice takes positions within the value's length");
	if (json_is_string(args[0])) {
		*ret = json_stringn_nocheck(json_string_value(args[0]) + from, to - from);
		return 0;
	}
	*ret = json_array();
	for (; from < to; from++)
		json_array_append(*ret, json_array_get(args[0], from));
	return 0;
}

/* As in Go, print puts a space between two operands only if neither is a string. */
static int call_print(json_t **args, size_t n, struct buf *b, struct err *e)
{
	for (size_t i = 0; i < n; i++) {
		if (i && !json_is_string(args[i]) && !json_is_string(args[i - 1]))
			(void)buf_addc(b, ' ');
		tpl_value_print(args[i], b);
	}
	return 0;
}

static int call_println(json_t **args, size_t n, struct buf *b, struct err *e)
{
	for (size_t i = 0; i < n; i++) {
		if (i)
			(void)buf_addc(b, ' ');
		tpl_value_print(args[i], b);
	}
	(void)buf_addc(b, '\n');
	return 0;
}

/* Like print, but passes each byte through `escape`. */
static int escaped_print(json_t **args, size_t n, struct buf *b,
			 void (*escape)(unsigned char c, struct buf *b))
{
	size_t len;

	(void)call_print(args, n, b, NULL);
	len = b->len;
	for (size_t i = 0; i < len; i++)
		escape((unsigned char)b->p[i], b);
	buf_shift(b, len);
	return 0;
}

/* Appends `prefix` and a byte in hexadecimal. */
static void hex_byte_add(struct buf *b, const char *prefix, unsigned char c, bool upper)
{
	const char *digits = upper ? "0123456789ABCDEF" : "0123456789abcdef";

	(void)buf_adds(b, prefix);
	(void)buf_addc(b, digits[c >> 4]);
	(void)buf_addc(b, digits[c & 15]);
}

static void urlquery_escape(unsigned char c, struct buf *b)
{
	if (isalnum(c) || (c && strchr("-_.~ ", c)))
		(void)buf_addc(b, (char)(c == ' ' ? '+' : c));
	else
		hex_byte_add(b, "%", c, true);
}

static void html_escape(unsigned char c, struct buf *b)
{
	static const char special[] = "\"'&<>"; /* and NUL */
	static const char *const names[] = {"&#34;", "&#39;", "&amp;",
					    "&lt;",  "&gt;",  "\xef\xbf\xbd"};
	const char *at = strchr(special, c);

	(void)(at ? buf_adds(b, names[at - special]) : buf_addc(b, (char)c));
}

static void js_escape(unsigned char c, struct buf *b)
{
	if (c < ' ' || strchr("<>&=", c)) {
		hex_byte_add(b, "\\u00", c, true);
		return;
	}
	if (strchr("\\'\"", c))
		(void)buf_addc(b, '\\');
	(void)buf_addc(b, (char)c);
}

static int call_urlquery(json_t **args, size_t n, struct buf *b, struct err *e)
{
	return escaped_print(args, n, b, urlquery_escape);
}

static int call_html(json_t **args, size_t n, struct buf *b, struct err *e)
{
	return escaped_print(args, n, b, html_escape);
}

static int call_js(json_t **args, size_t n, struct buf *b, struct err *e)
{
	return escaped_print(args, n, b, js_escape);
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

/* Returns false if the verb does not fit the value. */
static bool number_format(struct buf *b, const struct form *f, const json_t *v)
{
	long long whole = json_integer_value(v);
	double real = json_number_value(v);
	int digits = f->digits >= 0 ? f->digits : json_is_real(v) ? 6 : 1;

	if (!json_is_number(v) || !strchr(json_is_real(v) ? "fe" : "dxXo", f->verb))
		return false;
	if (f->plus && real >= 0)
		(void)buf_addc(b, '+');
	if (f->verb == 'd')
		(void)buf_addf(b, "%.*lld", digits, whole);
	else if (json_is_integer(v))
		(void)buf_addf(b,
			       f->verb == 'x'   ? "%.*llx"
			       : f->verb == 'X' ? "%.*llX"
						: "%.*llo",
			       digits, whole);
	else
		(void)buf_addf(b, f->verb == 'f' ? "%.*f" : "%.*e", digits, real);
	return true;
}

/* Returns the length of the character at `text`. An invalid byte counts as one. */
static size_t character_length(const char *text, size_t n)
{
	size_t length = utf8_length((const unsigned char *)text, n);

	return length ? length : 1;
}

/* Appends a string as a Go literal. */
static void quoted_print(struct buf *b, const char *text, size_t n)
{
	static const char bytes[] = "\n\t\r\\\"\a\b\f\v", names[] = "ntr\\\"abfv";

	(void)buf_addc(b, '"');
	for (size_t i = 0; i < n;) {
		unsigned char c = (unsigned char)text[i];
		const char *known = c ? strchr(bytes, c) : NULL;
		size_t length = character_length(text + i, n - i);

		if (known)
			(void)buf_add(b, (char[]){'\\', names[known - bytes]}, 2);
		else if (length == 1 && (c < ' ' || c > '~'))
			hex_byte_add(b, "\\x", c, false);
		else
			(void)buf_add(b, text + i, length);
		i += length;
	}
	(void)buf_addc(b, '"');
}

static void string_format(struct buf *b, const struct form *f, const json_t *v)
{
	const char *text = json_string_value(v);
	size_t all = json_string_length(v), n = f->digits < 0 ? all : 0;
	bool hex = f->verb == 'x' || f->verb == 'X';

	for (int i = 0; i < f->digits && n < all; i++)
		n += hex ? 1 : character_length(text + n, all - n);
	if (f->verb == 'q')
		quoted_print(b, text, n);
	else if (!hex)
		(void)buf_add(b, text, n);
	for (size_t i = 0; hex && i < n; i++)
		hex_byte_add(b, "", (unsigned char)text[i], f->verb == 'X');
}

/* Pads what `b` has from `start` on to the format's width. */
static void width_fill(struct buf *b, size_t start, const struct form *f, bool number)
{
	size_t end = b->len, blanks = (size_t)f->width;

	for (size_t i = start; i < end && blanks; i += character_length(b->p + i, end - i))
		blanks--;
	if (!blanks || buf_addf(b, "%*s", (int)blanks, "") < 0 || f->left)
		return;
	start += number && f->zeros && (b->p[start] == '-' || b->p[start] == '+');
	memmove(b->p + start + blanks, b->p + start, end - start);
	memset(b->p + start, f->zeros ? '0' : ' ', blanks);
}

static int verb_print(struct buf *b, const struct form *f, const json_t *v, struct err *e)
{
	size_t start = b->len;

	if (json_is_string(v) && strchr("svqxX", f->verb))
		string_format(b, f, v);
	else if (strchr("svqtg", f->verb))
		tpl_value_print(v, b);
	else if (!number_format(b, f, v))
		return argument_error(e,
				      "printf: the verb does not match the type of its argument");
	width_fill(b, start, f, json_is_number(v));
	return 0;
}

static int call_printf(json_t **args, size_t n, struct buf *b, struct err *e)
{
	const char *p = json_string_value(args[0]);
	size_t used = 1;
	struct form f;

	if (!p)
		return argument_error(e, "printf takes a format string as its first argument");
	for (const char *end = p + json_string_length(args[0]); p < end;) {
		if (*p != '%' || p[1] == '%') {
			(void)buf_addc(b, *p);
			p += *p == '%' ? 2 : 1;
			continue;
		}
		p++;
		if (!form_read(&p, &f) || used >= n)
			return argument_error(
				e, "printf: the format is invalid or does not match its arguments");
		if (verb_print(b, &f, args[used++], e) < 0)
			return -EINVAL;
	}
	return used == n ? 0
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
		size_t x = json_string_length(a), y = json_string_length(b);
		int order = memcmp(json_string_value(a), json_string_value(b), MIN_OF(x, y));

		*ret = order ? order : (x > y) - (x < y);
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
	{"and", 1, -1, NULL, NULL, TPL_LOGIC}, /* `and` and `or` short-circuit in template.c */
	{"or", 1, -1, NULL, NULL, TPL_LOGIC},
	{"eq", 2, -1, call_eq, NULL, TPL_LOGIC},
	{"ge", 2, 2, call_ge, NULL, TPL_LOGIC},
	{"gt", 2, 2, call_gt, NULL, TPL_LOGIC},
	{"html", 0, -1, NULL, call_html, 0},
	{"index", 1, -1, call_index, NULL, TPL_KEEPS_TITLE},
	{"join", 2, 2, NULL, call_join, TPL_ONLY_CLI | TPL_KEEPS_TITLE},
	{"join", 1, -1, NULL, call_join_strings, TPL_ONLY_SWARM},
	{"js", 0, -1, NULL, call_js, 0},
	{"json", 1, 1, call_json, NULL, TPL_ONLY_CLI | TPL_KEEPS_TITLE},
	{"le", 2, 2, call_le, NULL, TPL_LOGIC},
	{"len", 1, 1, call_len, NULL, 0},
	{"lower", 1, 1, call_lower, NULL, TPL_ONLY_CLI | TPL_KEEPS_TITLE},
	{"lt", 2, 2, call_lt, NULL, TPL_LOGIC},
	{"ne", 2, 2, call_ne, NULL, TPL_LOGIC},
	{"not", 1, 1, call_not, NULL, TPL_LOGIC},
	{"pad", 3, 3, NULL, call_pad, TPL_ONLY_CLI | TPL_KEEPS_TITLE},
	{"print", 0, -1, NULL, call_print, 0},
	{"printf", 1, -1, NULL, call_printf, 0},
	{"println", 0, -1, NULL, call_println, 0},
	{"slice", 1, 3, call_slice, NULL, 0},
	{"split", 2, 2, call_split, NULL, TPL_ONLY_CLI | TPL_KEEPS_TITLE},
	{"title", 1, 1, call_title, NULL, TPL_ONLY_CLI | TPL_KEEPS_TITLE},
	{"truncate", 2, 2, call_truncate, NULL, TPL_ONLY_CLI | TPL_KEEPS_TITLE},
	{"upper", 1, 1, call_upper, NULL, TPL_ONLY_CLI | TPL_KEEPS_TITLE},
	{"urlquery", 0, -1, NULL, call_urlquery, 0},
};

const struct tpl_function *tpl_function_find(const struct template_scope *scope, const char *name)
{
	unsigned other = scope ? TPL_ONLY_CLI : TPL_ONLY_SWARM;

	for (size_t i = 0; i < ARRAY_LEN(functions); i++)
		if (!(functions[i].flags & other) && strcmp(functions[i].name, name) == 0)
			return &functions[i];
	return NULL;
}

const struct template_function *tpl_scope_function(const struct template_scope *scope,
						   const char *name)
{
	for (const struct template_function *f = scope ? scope->functions : NULL; f && f->name; f++)
		if (strcmp(f->name, name) == 0)
			return f;
	return NULL;
}
