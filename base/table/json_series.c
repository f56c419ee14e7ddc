/*
 * Decoding of many similar documents. See json_series.h.
 *
 * The text is compared with the names that json_write() puts between the values. A document with
 * any other layout, or with an error, goes to json_read() as a whole.
 */
#include "base/table/json_series.h"

#include "base/mem.h"
#include "base/table/table_impl.h"

struct json_series {
	const struct table *table;
	void *values; /* a struct with the latest value of each field */
	struct {
		char *text; /* of that value, or NULL */
		struct json_series *embedded;
	} fields[];
};

struct series_input {
	const char *at, *end;
};

struct json_series *json_series_new(const struct table *t)
{
	struct json_series *s = xcalloc(1, sizeof *s + t->n_fields * sizeof *s->fields);

	s->table = t;
	s->values = xcalloc(1, t->size);
	for (size_t i = 0; i < t->n_fields; i++)
		if (t->fields[i].type == FIELD_TYPE_OBJ)
			s->fields[i].embedded = json_series_new(t->fields[i].sub);
	return s;
}

void json_series_free(struct json_series *s)
{
	if (!s)
		return;
	for (size_t i = 0; i < s->table->n_fields; i++) {
		free(s->fields[i].text);
		json_series_free(s->fields[i].embedded);
	}
	table_free(s->table, s->values);
	free(s);
}

static inline bool series_skip(struct series_input *in, const char *text)
{
	size_t n = strlen(text);

	if ((size_t)(in->end - in->at) < n || memcmp(in->at, text, n) != 0)
		return false;
	in->at += n;
	return true;
}

/* Advances past a member's name, with its comma and colon, if that member is next. */
static bool series_skip_name(struct series_input *in, const char *name, bool first)
{
	struct series_input next = *in;

	if (!name || !(first || series_skip(&next, ",")) || !series_skip(&next, "\"") ||
	    !series_skip(&next, name) || !series_skip(&next, "\":"))
		return false;
	*in = next;
	return true;
}

/* Reads a string that needs no decoding. IDs and paths are such strings, and never repeat. */
static bool series_plain_read(struct series_input *in, char **ret)
{
	const char *p = in->at;

	if (p == in->end || *p++ != '"')
		return false;
	while (p < in->end && *p >= ' ' && *p <= '~' && *p != '"' && *p != '\\')
		p++;
	if (p == in->end || *p != '"')
		return false;
	*ret = xstrndup(in->at + 1, (size_t)(p - in->at - 1));
	in->at = p + 1;
	return true;
}

static bool series_value_read(struct json_series *s, size_t i, struct series_input *in, void *obj)
{
	/* Its size is 0, so that table_copy() leaves the other fields alone. */
	const struct table alone = {
		.fields = &s->table->fields[i], .n_fields = 1, .transparent = true};
	struct series_input next = *in;
	char **text = &s->fields[i].text;

	if (alone.fields->type == FIELD_TYPE_STR &&
	    series_plain_read(in, field_at(alone.fields, obj)))
		return true;
	if (!*text || !series_skip(&next, *text) ||
	    !(series_skip(&next, ",") || series_skip(&next, "}"))) {
		json_error_t stop;
		json_t *value = json_loadb(in->at, (size_t)(in->end - in->at),
					   JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK, &stop);
		bool ok = value && !json_is_null(value) &&
			  json_read_value(&alone, value, s->values, NULL) == 0;

		json_decref(value);
		free(*text);
		*text = ok ? xstrndup(in->at, (size_t)stop.position) : NULL;
		if (!ok)
			return false;
	}
	in->at += strlen(*text);
	table_copy(&alone, obj, s->values);
	return true;
}

static bool series_struct_read(struct json_series *s, struct series_input *in, void *obj)
{
	bool first = true;

	if (s->table->transparent || !series_skip(in, "{"))
		return false;
	for (size_t i = 0; i < s->table->n_fields; i++) {
		const struct field *f = &s->table->fields[i];
		bool present = series_skip_name(in, f->json, first), ok;

		first = first && !present;
		if (!present || series_skip(in, "null"))
			ok = !(f->flags & FIELD_REQUIRED);
		else if (s->fields[i].embedded)
			ok = series_struct_read(s->fields[i].embedded, in, field_at(f, obj));
		else
			ok = series_value_read(s, i, in, obj);
		if (!ok)
			return false;
	}
	return series_skip(in, "}");
}

int json_series_read(struct json_series *s, const char *text, size_t n, void *ret, struct err *e)
{
	struct series_input in = {text, text + n};

	if (series_struct_read(s, &in, ret) && in.at == in.end)
		return 0;
	table_done(s->table, ret);
	return json_read(s->table, text, n, ret, e);
}
