/*
 * Decodes the string and number literals of a template, and reports errors with their position.
 */
#include "base/template/template_reader.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

int tpl_error(const struct reader *r, const char *why)
{
	size_t offset = (size_t)(r->at - r->tree->source), line = 1;

	if (r->at == r->end)
		return err_set(r->e, -EINVAL, "template parsing error: %s at the end", why);
	if (!r->tree->scope || !r->tree->scope->secret)
		return err_set(r->e, -EINVAL, "template parsing error: %s at \"%.*s\"", why,
			       (int)MIN_OF(r->end - r->at, 60), r->original + offset);
	for (size_t i = 0; i < offset; i++)
		line += r->original[i] == '\n';
	return err_set(r->e, -EINVAL, "template parsing error: %s in line %zu", why, line);
}

/* Writes a code point as UTF-8 and advances `*to`. Returns false if it is invalid. */
static bool code_point_write(unsigned long code, char **to)
{
	static const unsigned char first[] = {0, 0xc0, 0xe0, 0xf0};
	int more = (code > 0x7f) + (code > 0x7ff) + (code > 0xffff);

	if (code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff))
		return false;
	*(*to)++ = (char)(first[more] | code >> (6 * more));
	while (more-- > 0)
		*(*to)++ = (char)(0x80 | ((code >> (6 * more)) & 0x3f));
	return true;
}

/* Decodes the rest of \101, \x41, \u0041 or \U00000041. */
static bool numeric_escape_read(struct reader *r, char **to)
{
	size_t n = *r->at == 'x' ? 2 : *r->at == 'u' ? 4 : *r->at == 'U' ? 8 : 3;
	bool octal = n == 3;
	char digits[9] = "";
	unsigned long code;

	syntax_need(r, TEMPLATE_FULL);
	r->at += !octal;
	memcpy(digits, r->at, strnlen(r->at, n));
	if (strspn(digits, octal ? "01234567" : "0123456789abcdefABCDEF") != n)
		return false;
	r->at += n;
	code = strtoul(digits, NULL, octal ? 8 : 16);
	if (n > 3)
		return code_point_write(code, to);
	*(*to)++ = (char)code;
	return code <= 0xff;
}

static bool escape_read(struct reader *r, char **to)
{
	static const char names[] = "ntr\\\"'abfv", bytes[] = "\n\t\r\\\"'\a\b\f\v";
	const char *known = *r->at ? strchr(names, *r->at) : NULL;

	if (!known)
		return numeric_escape_read(r, to);
	r->at++;
	*(*to)++ = bytes[known - names];
	return true;
}

int tpl_literal_read(struct reader *r, const char **ret, size_t *ret_len)
{
	char *start = r->at, *to = start;
	char quote = *r->at++;

	while (*r->at && *r->at != quote) {
		char *from = r->at++;

		if (*from == '\r' && quote == '`')
			continue;
		if (*from != '\\' || quote == '`') {
			*to++ = *from;
		} else if (!escape_read(r, &to)) {
			r->at = from;
			return tpl_error(r, "unknown escape sequence");
		}
	}
	if (!*r->at) {
		r->at = start;
		return tpl_error(r, "unterminated string");
	}
	r->at++;
	*to = '\0';
	*ret = start;
	*ret_len = (size_t)(to - start);
	return 0;
}

int tpl_number_read(struct reader *r, json_t **ret)
{
	const char *start = r->at;
	char *end, *real_end;
	double real = strtod(r->at, &real_end);
	long long whole;

	errno = 0;
	whole = strtoll(r->at, &end, 0);
	if (real_end > end)
		*ret = json_real(real);
	else
		*ret = errno ? NULL : json_integer(whole);
	r->at = real_end > end ? real_end : end;
	return *ret && r->at > start && !tpl_name_length(r->at) ? 0
								: tpl_error(r, "malformed number");
}
