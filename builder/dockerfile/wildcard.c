/*
 * Pattern matching for variable references. See wildcard.h.
 *
 * The matcher tracks all positions in the pattern at once, so it never backtracks. A suffix is
 * matched as a prefix, with both the pattern and the text reversed.
 */
#include "builder/dockerfile/wildcard.h"

#include <string.h>

#include "base/text/utf8.h"

/* These values are not valid UTF-8. */
#define ANY_TEXT UINT32_MAX
#define ANY_CHARACTER (UINT32_MAX - 1)

/* A text as an array of characters, each with its UTF-8 bytes packed into one number. */
struct characters {
	uint32_t *v;
	size_t n;
};

struct matcher {
	const struct wildcard_edit *edit;
	struct characters pattern, text;
	bool *active; /* for each length of a prefix of the pattern: whether that prefix matches */
	struct lexer *lexer;
	struct buf *out;
	struct err *e;
};

static struct characters characters_from(const char *text, bool is_pattern, bool reversed)
{
	const unsigned char *at = (const unsigned char *)text, *end = at + strlen(text);
	struct characters c = {.v = xcalloc((size_t)(end - at) + 1, sizeof *c.v)};

	for (; at < end; c.n++) {
		size_t n;

		if (is_pattern && (*at == '*' || *at == '?')) {
			c.v[c.n] = *at++ == '*' ? ANY_TEXT : ANY_CHARACTER;
			continue;
		}
		at += is_pattern && *at == '\\' && at[1];
		n = utf8_length(at, (size_t)(end - at));
		for (size_t i = 0; i == 0 || i < n; i++)
			c.v[c.n] |= (uint32_t)*at++ << (8 * i);
	}
	for (size_t i = 0; reversed && i < c.n / 2; i++) {
		uint32_t first = c.v[i];

		c.v[i] = c.v[c.n - 1 - i];
		c.v[c.n - 1 - i] = first;
	}
	return c;
}

/* Advances the active positions over one character. Returns false if none is left. */
static bool advance(struct matcher *m, uint32_t c)
{
	bool before = m->active[0], any = false;

	m->active[0] = false;
	for (size_t i = 1; i <= m->pattern.n; i++) {
		uint32_t wanted = m->pattern.v[i - 1];
		bool was = m->active[i];

		if (wanted == ANY_TEXT)
			m->active[i] = was || m->active[i - 1];
		else
			m->active[i] = before && (wanted == ANY_CHARACTER || wanted == c);
		any |= m->active[i];
		before = was;
	}
	return any;
}

/* Returns 1 and the end of the match that begins at `start`, 0 if there is none, or -EMSGSIZE. */
static int match_at(struct matcher *m, size_t start, size_t *ret_end)
{
	int found = 0;

	m->active[0] = true;
	for (size_t i = 1; i <= m->pattern.n; i++)
		m->active[i] = m->active[i - 1] && m->pattern.v[i - 1] == ANY_TEXT;
	for (size_t at = start;; at++) {
		int rc = lexer_spend(m->lexer, m->pattern.n + 1, m->e);

		if (rc < 0)
			return rc;
		if (m->active[m->pattern.n]) {
			*ret_end = at;
			found = 1;
		}
		if ((found && !m->edit->longest) || at == m->text.n || !advance(m, m->text.v[at]))
			return found;
	}
}

static int put_character(struct matcher *m, size_t index)
{
	for (uint32_t c = m->text.v[index]; c; c >>= 8)
		(void)buf_addc(m->out, (char)(c & 0xff));
	return buf_status(m->out);
}

static int trim(struct matcher *m)
{
	size_t end = 0;
	int rc = match_at(m, 0, &end);

	for (size_t i = 0; rc >= 0 && i < m->text.n - end; i++)
		rc = put_character(m,
				   m->edit->where == WILDCARD_SUFFIX ? m->text.n - 1 - i : end + i);
	return MIN_OF(rc, 0);
}

static int replace(struct matcher *m)
{
	bool searching = m->pattern.n > 0;
	size_t at = 0;
	int rc;

	do {
		size_t end = 0;

		rc = searching ? match_at(m, at, &end) : 0;
		if (rc == 0) {
			rc = put_character(m, at++);
		} else if (rc > 0) {
			rc = lexer_spend(m->lexer, strlen(m->edit->replacement), m->e);
			if (rc == 0)
				rc = buf_adds(m->out, m->edit->replacement);
			searching = m->edit->where == WILDCARD_ALL;
			at = end;
		}
	} while (rc == 0 && at < m->text.n);
	return rc;
}

int wildcard_replace(const struct wildcard_edit *edit, const char *value, struct lexer *lexer,
		     struct buf *ret, struct err *e)
{
	struct matcher m = {.edit = edit, .lexer = lexer, .out = ret, .e = e};
	bool reversed = edit->where == WILDCARD_SUFFIX;
	int rc = lexer_spend(lexer, (strlen(value) + strlen(edit->pattern)) * sizeof *m.text.v, e);

	if (rc < 0)
		return rc;
	m.pattern = characters_from(edit->pattern, true, reversed);
	m.text = characters_from(value, false, reversed);
	m.active = xcalloc(m.pattern.n + 1, sizeof *m.active);
	rc = reversed || edit->where == WILDCARD_PREFIX ? trim(&m) : replace(&m);
	free(m.pattern.v);
	free(m.text.v);
	free(m.active);
	return rc;
}
