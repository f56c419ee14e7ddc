/*
 * Compose variable interpolation. See interpolate.h.
 */
#include "model/compose/interpolate.h"

#include <ctype.h>
#include <string.h>

#include "base/limits/compose.h"
#include "base/mem.h"

struct expansion {
	enum compose_syntax syntax;
	const struct strmap *vars;
	struct strs *unset;
	struct buf *out;
	struct err *e;
};

static int vars_expand(struct expansion *x, const char *p, const char *end, size_t depth);

static size_t vars_name_length(const char *p, const char *end)
{
	size_t n = 0;

	if (p < end && (isalpha((unsigned char)*p) || *p == '_'))
		for (n = 1; p + n < end && (isalnum((unsigned char)p[n]) || p[n] == '_');)
			n++;
	return n;
}

/* Returns the first brace after `p` that closes no variable within, or NULL. */
static const char *brace_end_earlier(const char *p, const char *end)
{
	size_t open = 1;

	for (; p < end; p++) {
		if (*p == '$' && p + 1 < end && (p[1] == '$' || p[1] == '{'))
			open += *++p == '{';
		else if (*p == '}' && --open == 0)
			return p;
	}
	return NULL;
}

/*
 * Returns the brace that closes the expression containing `p`, or NULL. As in Compose, all braces
 * nest except one that directly follows an opening brace, and the last closes any that remain open.
 */
static const char *brace_end(const char *p, const char *end)
{
	const char *last = brace_end_earlier(p, end) ? memrchr(p, '}', (size_t)(end - p)) : NULL;

	for (size_t open = 1; last && p < last; p++) {
		if (*p == '}' && --open == 0)
			return p;
		if (*p == '{') {
			open++;
			p++;
		}
	}
	return last;
}

static void vars_put(struct expansion *x, const char *name, const char *value)
{
	if (value)
		(void)buf_adds(x->out, value);
	else if (x->unset && !strs_has(x->unset, name))
		strs_add(x->unset, name);
}

/* Evaluates the operator and word that follow "${NAME", from `p` to `end`. */
static int vars_operate(struct expansion *x, const char *name, const char *p, const char *end,
			size_t depth)
{
	const char *value = strmap_get(x->vars, name);
	bool colon = p < end && *p == ':';
	bool given = value && (!colon || *value);
	const char *word = p + colon + 1;
	char sign = p + colon < end ? p[colon] : 0;
	struct buf message = BUF_INIT(ERR_MSG_MAX / 2);
	struct expansion inner = {x->syntax, x->vars, x->unset, &message, x->e};
	int rc;

	switch (sign) {
	case '-':
		if (!given)
			return vars_expand(x, word, end, depth + 1);
		vars_put(x, name, value);
		return 0;
	case '+':
		return given ? vars_expand(x, word, end, depth + 1) : 0;
	case '?':
		if (given) {
			vars_put(x, name, value);
			return 0;
		}
		rc = vars_expand(&inner, word, end, depth + 1);
		if (rc == 0)
			rc = err_set(x->e, -EINVAL, "required variable %s is missing a value%s%s",
				     name, message.len ? ": " : "", buf_text(&message));
		buf_done(&message);
		return rc;
	default:
		return err_set(x->e, -EINVAL,
			       "invalid interpolation at ${%s: expected } or one of the operators "
			       "- ? + :- :? :+ after the name",
			       name);
	}
}

/* Expands "${...}". `*p` starts after the opening brace and ends after the closing one. */
static int vars_braced(struct expansion *x, const char **p, const char *end, size_t depth)
{
	const char *close =
		(x->syntax == COMPOSE_SYNTAX_EARLIER ? brace_end_earlier : brace_end)(*p, end);
	size_t n = vars_name_length(*p, end);
	auto_free char *name = xstrndup(*p, n);
	const char *rest = *p + n;

	if (!close || !n)
		return err_set(x->e, -EINVAL,
			       "invalid interpolation at ${%.40s: %s; use $$ for a literal $", name,
			       n ? "missing closing brace" : "missing variable name");
	*p = close + 1;
	if (rest < close)
		return vars_operate(x, name, rest, close, depth);
	vars_put(x, name, strmap_get(x->vars, name));
	return 0;
}

static int vars_expand(struct expansion *x, const char *p, const char *end, size_t depth)
{
	if (depth > LIMIT_COMPOSE_NESTED)
		return err_set(x->e, -EINVAL, "variables are nested more than %u levels deep",
			       LIMIT_COMPOSE_NESTED);
	while (p < end) {
		const char *dollar = memchr(p, '$', (size_t)(end - p));
		size_t n;

		(void)buf_add(x->out, p, (size_t)((dollar ? dollar : end) - p));
		if (!dollar)
			break;
		p = dollar + 1;
		n = vars_name_length(p, end);
		if (n) {
			auto_free char *name = xstrndup(p, n);

			vars_put(x, name, strmap_get(x->vars, name));
			p += n;
		} else if (p < end && *p == '$') {
			(void)buf_addc(x->out, '$');
			p++;
		} else if (p < end && *p == '{') {
			p++;
			if (vars_braced(x, &p, end, depth) < 0)
				return -EINVAL;
		} else { /* It starts no variable, as in "$?" or "$2y$05". */
			(void)buf_addc(x->out, '$');
		}
	}
	return 0;
}

int compose_expand(const char *text, enum compose_syntax syntax, const struct strmap *vars,
		   struct strs *unset, struct buf *ret, struct err *e)
{
	struct expansion x = {syntax, vars, unset, ret, e};

	if (vars_expand(&x, text, text + strlen(text), 0) < 0)
		return -EINVAL;
	return buf_status(ret) < 0 ? err_set(e, -EMSGSIZE,
					     "a value is longer than %u bytes after interpolation",
					     LIMIT_COMPOSE_FILE)
				   : 0;
}

void compose_names(const char *text, struct strmap *ret)
{
	const char *end = text + strlen(text);

	while ((text = strchr(text, '$'))) {
		const char *start = text + 1 + (text[1] == '{');
		auto_free char *name = xstrndup(start, vars_name_length(start, end));

		if (*name)
			strmap_set(ret, name, "");
		text += text[1] == '$' ? 2 : 1;
	}
}

bool compose_is_variable(const char *text)
{
	const char *end = text + strlen(text), *rest;

	if (*text != '$')
		return false;
	if (text[1] != '{')
		return text[1] && text + 1 + vars_name_length(text + 1, end) == end;
	rest = text + 2 + vars_name_length(text + 2, end);
	return brace_end(rest, end) == end - 1 && (*rest == '}' || rest[*rest == ':'] == '?');
}
