/*
 * Table-driven JSON: reading plain documents.
 *
 * Parsing with jansson would be most of a shim's instructions. A *plain* document is one that
 * jt_write() could have written, with members in the table's order and without white space, and
 * whose strings are ASCII without escapes. This file reads those in one pass, and leaves all other
 * documents and all errors to jtable.c. See jtable.h.
 */
#include <string.h>

#include "base/limits/container.h"
#include "base/mem.h"
#include "runtime/container/spec/jtable.h"
#include "runtime/container/spec/spec_internal.h"

#define DIGITS_MAX 18 /* so that a number cannot overflow */
#define PAIRS_MAX 64  /* because the search for duplicate keys is quadratic */

struct cursor {
	const char *at, *end;
};

static bool plain_object(struct cursor *c, const struct jt_type *t, char *p);

static bool skip(struct cursor *c, char wanted)
{
	if (c->at == c->end || *c->at != wanted)
		return false;
	c->at++;
	return true;
}

/* Returns the first character of a string and stores its length, or returns NULL. */
static const char *plain_text(struct cursor *c, size_t *ret_n)
{
	const char *first, *at;

	if (!skip(c, '"'))
		return NULL;
	first = c->at;
	for (at = first; at < c->end && (signed char)*at >= ' ' && *at != '"' && *at != '\\';)
		at++;
	*ret_n = (size_t)(at - first);
	c->at = at;
	return skip(c, '"') ? first : NULL;
}

static bool plain_string(struct cursor *c, char **ret)
{
	size_t n;
	const char *text = plain_text(c, &n);

	*ret = text ? xstrndup(text, n) : NULL;
	return text;
}

static bool plain_number(struct cursor *c, bool is_signed, int64_t *ret)
{
	bool negative = is_signed && skip(c, '-');
	const char *first = c->at;
	int64_t n = 0;

	while (c->at < c->end && c->at - first < DIGITS_MAX && *c->at >= '0' && *c->at <= '9')
		n = n * 10 + (*c->at++ - '0');
	*ret = negative ? -n : n;
	return c->at > first && (*first != '0' || c->at == first + 1);
}

static bool plain_pair(struct cursor *c, struct jt_list *l)
{
	struct spec_pair *pair = spec_list_add(l, sizeof *pair);

	if (l->n > PAIRS_MAX || !plain_string(c, &pair->key))
		return false;
	for (const struct spec_pair *other = l->v; other < pair; other++)
		if (strcmp(other->key, pair->key) == 0)
			return false;
	return skip(c, ':') && plain_string(c, &pair->value);
}

static bool plain_item(struct cursor *c, const struct jt_field *f, struct jt_list *l)
{
	char *item;

	if (f->kind == JT_PAIRS)
		return plain_pair(c, l);
	if (f->kind == JT_STRS)
		return plain_string(c, spec_list_add(l, sizeof(char *)));
	item = spec_list_add(l, f->type->size);
	jt_init(f->type, item);
	return plain_object(c, f->type, item);
}

static bool plain_list(struct cursor *c, const struct jt_field *f, struct jt_list *l)
{
	if (!skip(c, f->kind == JT_PAIRS ? '{' : '['))
		return false;
	do {
		if (l->n == LIMIT_SPEC_LIST || !plain_item(c, f, l))
			return false;
	} while (skip(c, ','));
	return skip(c, f->kind == JT_PAIRS ? '}' : ']');
}

static bool plain_field(struct cursor *c, const struct jt_field *f, char *p)
{
	void *at = p + f->off;

	switch (f->kind) {
	case JT_STR:
		return plain_string(c, at);
	case JT_BOOL:
		*(bool *)at = true;
		return skip(c, 't') && skip(c, 'r') && skip(c, 'u') && skip(c, 'e');
	case JT_I64:
	case JT_U64:
		return plain_number(c, f->kind == JT_I64, at);
	case JT_STRS:
	case JT_PAIRS:
	case JT_OBJS:
		return plain_list(c, f, at);
	case JT_OBJ:
		if (f->has)
			*(bool *)(p + f->has - 1) = true;
		return plain_object(c, f->type, at);
	default:
		return false;
	}
}

static bool plain_object(struct cursor *c, const struct jt_type *t, char *p)
{
	const struct jt_field *f = t->fields;

	if (!skip(c, '{'))
		return false;
	if (skip(c, '}'))
		return true;
	do {
		size_t n;
		const char *name = plain_text(c, &n);

		while (name && f->name && (strncmp(f->name, name, n) != 0 || f->name[n]))
			f++;
		if (!name || !f->name || !skip(c, ':') || !plain_field(c, f++, p))
			return false;
	} while (skip(c, ','));
	return skip(c, '}');
}

bool jt_parse_plain(const struct jt_type *t, const char *json, size_t n, void *p)
{
	struct cursor c = {json, json + n};

	return plain_object(&c, t, p) && c.at == c.end;
}
