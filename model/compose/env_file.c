/*
 * Files of variables. See env_file.h.
 */
#include "model/compose/env_file.h"

#include <string.h>
#include <unictype.h>
#include <unistr.h>

#include "base/limits/compose.h"
#include "base/str.h"
#include "base/text/lines.h"

#define EXPORT "export"

struct env_reader {
	const char *name, *text;
	struct text_lines lines;
	const char *at; /* in the current line */
	struct compose_assignment *a;
	struct err *e;
};

static const char *line_end(const struct env_reader *r)
{
	return r->lines.line + r->lines.n;
}

/* Skips the white space that Compose allows around a name and after a quote. */
static void blanks_skip(struct env_reader *r)
{
	while (r->at < line_end(r)) {
		if (strchr(" \t\v\f\r", *r->at))
			r->at++;
		else if (str_has_prefix(r->at, "\xc2\xa0") || str_has_prefix(r->at, "\xc2\x85"))
			r->at += 2;
		else
			break;
	}
}

static size_t name_length(const char *p, const char *end)
{
	const char *at = p;

	while (at < end) {
		ucs4_t c;
		int n = u8_mbtouc(&c, (const uint8_t *)at, (size_t)(end - at));

		if (!strchr("_.-[]", *at) && !uc_is_general_category(c, UC_LETTER) &&
		    !uc_is_general_category(c, UC_NUMBER))
			break;
		at += n;
	}
	return (size_t)(at - p);
}

/* Reads "\0" and three octal digits, which stand for a character from U+0001 to U+00FF. */
static int octal_read(struct env_reader *r, struct buf *value)
{
	auto_free char *digits = xstrndup(r->at + 2, strnlen(r->at + 2, 3));
	unsigned long c = strspn(digits, "01234567") == 3 ? strtoul(digits, NULL, 8) : 0;
	uint8_t bytes[2];

	if (!c || c > UINT8_MAX) {
		text_lines_advance(&r->lines, r->at);
		return err_set(
			r->e, -EINVAL,
			"%s:%zu: the value of %.60s has \\0 without an octal number from 001 "
			"to 377; write \\\\ for a backslash, or use single quotes",
			r->name, r->lines.number, r->a->name);
	}
	(void)buf_add(value, bytes, (size_t)u8_uctomb(bytes, (ucs4_t)c, sizeof bytes));
	r->at += 5;
	return 0;
}

/* Reads a backslash and the character after it. Both stay unless they are an escape sequence. */
static int escape_read(struct env_reader *r, char quote, struct buf *value)
{
	static const char names[] = "abfnrtv\\", bytes[] = "\a\b\f\n\r\t\v\\";
	const char c = r->at[1], *known = quote == '"' ? strchr(names, c) : NULL;

	if (quote == '"' && c == '0')
		return octal_read(r, value);
	if (quote == '"' && c == '$')
		(void)buf_adds(value, "$$");
	else if (c == quote)
		(void)buf_addc(value, c);
	else if (known)
		(void)buf_addc(value, bytes[known - names]);
	else
		(void)buf_add(value, r->at, 2);
	r->at += 2;
	return 0;
}

/* Reads a value in quotes, which may continue on further lines. */
static int quoted_read(struct env_reader *r)
{
	auto_buf value = BUF_SECRET(SIZE_MAX / 2); /* the file's size bounds it */
	const char quote = *r->at++;

	while (*r->at != quote) {
		if (!*r->at)
			return err_set(r->e, -EINVAL,
				       "%s:%zu: unterminated quote in the value of %.60s", r->name,
				       r->a->line, r->a->name);
		if (*r->at != '\\' || !r->at[1])
			(void)buf_addc(&value, *r->at++);
		else if (escape_read(r, quote, &value) < 0)
			return -EINVAL;
	}
	text_lines_advance(&r->lines, r->at++);
	text_line_trim(&r->lines);
	r->a->value = buf_take(&value);
	r->a->literal = quote == '\'';
	r->a->end = (size_t)(r->at - r->text);
	blanks_skip(r);
	if (r->at >= line_end(r) || *r->at == '#')
		return 0;
	if (r->lines.number > r->a->line)
		return err_set(
			r->e, -EINVAL,
			"%s:%zu: the quote in the value of %.60s ends in line %zu, where text "
			"follows it; close the quote, or write \\%c for one within the value",
			r->name, r->a->line, r->a->name, r->lines.number, quote);
	return err_set(r->e, -EINVAL,
		       "%s:%zu: text follows the closing quote in the value of %.60s; write \\%c "
		       "for a quote within the value, and each variable on a line of its own",
		       r->name, r->a->line, r->a->name, quote);
}

/*
 * Reads a value without quotes. Compose keeps a '#' that follows a tab, or the blanks after '=', in
 * the value, although its specification makes that a comment.
 */
static int plain_read(struct env_reader *r, bool after_blank)
{
	size_t n = (size_t)(line_end(r) - r->at);
	const char *comment = memmem(r->at, n, " #", 2), *visible = r->at;

	n = comment ? (size_t)(comment - r->at) : n;
	if ((after_blank && *r->at == '#') || memmem(r->at, n, "\t#", 2))
		return err_set(r->e, -EINVAL,
			       "%s:%zu: the # may begin a comment or be a part of the value of "
			       "%.60s; put the value in quotes, even if it is empty",
			       r->name, r->a->line, r->a->name);
	text_trim(&visible, &n);
	n += (size_t)(visible - r->at);
	r->a->value = xstrndup(r->at, n);
	r->a->end = (size_t)(r->at + n - r->text);
	return 0;
}

static int assignment_read(struct env_reader *r)
{
	const char *separator;
	size_t n;

	r->at = r->lines.line;
	r->a->line = r->lines.number;
	r->a->start = (size_t)(r->at - r->text);
	if (r->lines.n > strlen(EXPORT) && str_has_prefix(r->at, EXPORT) &&
	    strchr(" \t", r->at[strlen(EXPORT)])) {
		r->at += strlen(EXPORT);
		blanks_skip(r);
	}
	n = name_length(r->at, line_end(r));
	r->a->name = xstrndup(r->at, n);
	r->at += n;
	r->a->end = (size_t)(r->at - r->text);
	blanks_skip(r);
	separator = r->at;
	if (n && separator == line_end(r))
		return 0;
	if (!n || !strchr("=:", *separator))
		return err_set(r->e, -EINVAL,
			       "%s:%zu: expected NAME=value, with a name of letters, digits and "
			       "characters of _.-[]",
			       r->name, r->a->line);
	r->at++;
	blanks_skip(r);
	if (r->at < line_end(r) && strchr("\"'", *r->at))
		return quoted_read(r);
	return plain_read(r, r->at > separator + 1);
}

static int assignments_read(const char *name, const char *text, struct compose_assignments *ret,
			    struct err *e)
{
	struct env_reader r = {.name = name, .text = text, .e = e};
	int rc = text_lines_docker(name, text, strlen(text), &r.lines, e);

	while (rc == 0 && text_line_next(&r.lines)) {
		text_line_trim(&r.lines);
		if (r.lines.n && *r.lines.line == '#' && memchr(r.lines.line, '\r', r.lines.n))
			return err_set(e, -EINVAL,
				       "%s:%zu: the comment ends with CR alone, and would hide the "
				       "next line; save the file with LF or CRLF line ends",
				       name, r.lines.number);
		if (!r.lines.n || *r.lines.line == '#')
			continue;
		r.a = LIST_ADD(ret);
		rc = assignment_read(&r);
	}
	return rc;
}

int compose_env_split(const char *name, const char *text, enum compose_syntax syntax,
		      struct compose_assignments *ret, struct err *e)
{
	int rc = syntax == COMPOSE_SYNTAX_EARLIER ? compose_env_split_earlier(name, text, ret, e)
						  : assignments_read(name, text, ret, e);

	ret->syntax = syntax;
	LIST_EACH (a, ret) {
		if (!a->value)
			strmap_set(&a->needs, a->name, "");
		else if (!a->literal)
			compose_names(a->value, &a->needs);
	}
	return rc;
}

static int assignment_evaluate(struct compose_assignment *a, enum compose_syntax syntax,
			       const struct strmap *vars, struct strmap *ret, struct err *e)
{
	auto_buf value = BUF_SECRET(LIMIT_COMPOSE_FILE);
	CLEANUP(strmap_done) struct strmap known = {0};
	const char *text = a->value;

	LIST_EACH (need, &a->needs) {
		const char *given = strmap_get(vars, need->key);

		if (given || (given = strmap_get(ret, need->key)))
			strmap_set(&known, need->key, given);
	}
	if (!text) {
		text = strmap_get(&known, a->name);
	} else if (!a->literal) {
		if (compose_expand(text, syntax, &known, &a->unset, &value, e) < 0)
			return e->code;
		text = buf_text(&value);
	}
	if (text)
		strmap_set(ret, a->name, text);
	return 0;
}

int compose_env_evaluate(const char *name, struct compose_assignments *all,
			 const struct strmap *vars, struct strmap *ret, struct err *e)
{
	size_t bytes = 0;

	LIST_EACH (a, all) {
		if (assignment_evaluate(a, all->syntax, vars, ret, e) < 0)
			return err_wrap(e, "%s:%zu", name, a->line);
		bytes += strlen(str_or_empty(strmap_get(ret, a->name)));
		if (bytes > LIMIT_COMPOSE_FILE)
			return err_set(e, -EMSGSIZE,
				       "%s:%zu: the file's values have more than %u bytes after "
				       "expanding variables; repeat less",
				       name, a->line, LIMIT_COMPOSE_FILE);
	}
	return 0;
}

void compose_assignments_done(struct compose_assignments *all)
{
	LIST_EACH (a, all) {
		free(a->name);
		mem_burn(a->value, strlen(str_or_empty(a->value)));
		strmap_done(&a->needs);
		strs_done(&a->unset);
	}
	free(all->v);
	*all = (struct compose_assignments){0};
}
