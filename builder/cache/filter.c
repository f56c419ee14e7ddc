/*
 * Filters on the entries of the cache, in the syntax that BuildKit takes from containerd.
 *
 * A filter is a list of selectors, separated by commas, which must all match. A selector is a
 * field, optionally followed by "==", "!=" or "~=" and a value. The value may be quoted.
 */
#include <string.h>

#include "base/limits/daemon.h"
#include "base/limits/pattern.h"
#include "base/text/pattern.h"
#include "builder/cache/cache_impl.h"

#define FIELD_CHARS "abcdefghijklmnopqrstuvwxyz"

struct selector {
	char *field;
	char op; /* the operator's first character, or 0 if there is none */
	struct buf value;
	size_t *steps; /* that remain for the patterns of all filters on one entry */
};

static void selector_done(struct selector *s)
{
	free(s->field);
	buf_done(&s->value);
}

static const char *skip_spaces(const char *at)
{
	return at + strspn(at, " \t");
}

/* Returns the text after the value, or NULL if its closing quote is missing. */
static const char *value_parse(const char *at, bool is_pattern, struct buf *ret)
{
	char quote = *at;

	if (quote != '"' && !(is_pattern && (quote == '/' || quote == '|'))) {
		size_t n = strcspn(at, ",");

		(void)buf_add(ret, at, n);
		return at + n;
	}
	for (at++; *at && *at != quote; at++) {
		if (*at == '\\' && (at[1] == quote || at[1] == '\\'))
			at++;
		(void)buf_addc(ret, *at);
	}
	return *at ? at + 1 : NULL;
}

/* Returns the end of the selector, or NULL if it is malformed. */
static const char *selector_parse(const char *at, struct selector *ret)
{
	size_t n = strspn(at, FIELD_CHARS);

	ret->field = xstrndup(at, n);
	at = skip_spaces(at + n);
	if (*at && strchr("=!~", *at) && at[1] == '=') {
		ret->op = *at;
		at = value_parse(skip_spaces(at + 2), ret->op == '~', &ret->value);
	}
	if (!at || n == 0 || buf_status(&ret->value) < 0)
		return NULL;
	at = skip_spaces(at);
	return *at == ',' || *at == '\0' ? at : NULL;
}

static bool text_matches(const struct selector *s, const char *text)
{
	const char *value = buf_text(&s->value);

	if (s->op == '~')
		return pattern_matches_within(value, str_or_empty(text), s->steps);
	return s->op ? (strcmp(value, str_or_empty(text)) == 0) == (s->op == '=')
		     : str_is_set(text);
}

/* Clients send a bare flag as "shared" or as "shared==". */
static bool flag_matches(const struct selector *s, bool flag)
{
	if (s->value.len == 0)
		return flag == (s->op != '!');
	return text_matches(s, flag ? "true" : "false");
}

/* Returns 1, 0, or -EINVAL for an unknown field. */
static int selector_match(const struct selector *s, const struct build_usage *u)
{
	const char *parent = u->parents.n ? u->parents.v[0] : NULL;
	const struct {
		const char *field, *text;
	} texts[] = {{"id", u->id},
		     {"parent", parent},
		     {"parents", parent},
		     {"type", u->type},
		     {"description", u->description}};
	const struct {
		const char *field;
		bool set;
	} flags[] = {{"inuse", u->in_use},
		     {"mutable", u->is_mutable},
		     {"immutable", !u->is_mutable},
		     {"shared", u->shared},
		     {"private", !u->shared}};

	for (size_t i = 0; i < ARRAY_LEN(texts); i++)
		if (strcmp(s->field, texts[i].field) == 0)
			return text_matches(s, texts[i].text);
	for (size_t i = 0; i < ARRAY_LEN(flags); i++)
		if (strcmp(s->field, flags[i].field) == 0)
			return flag_matches(s, flags[i].set);
	return -EINVAL;
}

static int filter_match(const char *filter, const struct build_usage *usage, size_t *steps,
			struct err *e)
{
	bool all = true;

	for (const char *at = skip_spaces(filter); *at; at = skip_spaces(at + (*at == ','))) {
		CLEANUP(selector_done)
		struct selector s = {.value = BUF_INIT(LIMIT_FILTER_PATTERN), .steps = steps};
		int rc;

		at = selector_parse(at, &s);
		rc = at ? selector_match(&s, usage) : -EINVAL;
		if (rc < 0)
			return err_set(
				e, rc,
				"invalid filter \"%.200s\": use id, parent, type, description, "
				"inuse, mutable, immutable, shared or private, optionally "
				"with ==, != or ~= and a value",
				filter);
		if (*steps == 0)
			return err_set(
				e, -EINVAL,
				"the filter \"%.200s\" takes too long to match: use fewer or "
				"simpler regular expressions",
				filter);
		all = all && rc;
	}
	return all;
}

int cache_filters_match(const struct strs *filters, const struct build_usage *usage, struct err *e)
{
	size_t steps = LIMIT_PATTERN_STEPS;
	bool any = filters->n == 0;

	STRS_EACH (filter, filters) {
		int rc = filter_match(filter, usage, &steps, e);

		if (rc < 0)
			return rc;
		any = any || rc;
	}
	return any;
}
