/*
 * Lines, and values of one line. See lines.h.
 */
#include "base/text/lines.h"

#include <errno.h>
#include <string.h>
#include <unictype.h>
#include <unistr.h>

#include "base/text/encoding.h"

#define BYTE_ORDER_MARK 0xfeff

int text_lines_docker(const char *name, const char *text, size_t n, struct text_lines *ret,
		      struct err *e)
{
	struct text_lines any = TEXT_LINES(text, n);

	*ret = any;
	ret->keeps_cr = true;
	if (memchr(text, '\n', n) || !text_line_next(&any) || any.rest == any.end)
		return 0;
	return err_set(e, -EINVAL,
		       "%s:1: the lines end with CR alone; save the file with LF or CRLF line ends",
		       name);
}

/* A file that was converted to CRLF twice has two CRs before each LF. */
static size_t line_end_length(const char *p, size_t n)
{
	if (n >= 3 && memcmp(p, "\r\r\n", 3) == 0)
		return 3;
	return n >= 2 && memcmp(p, "\r\n", 2) == 0 ? 2 : n > 0;
}

bool text_line_next(struct text_lines *l)
{
	const char *stop = l->rest;

	if (l->rest == l->end)
		return false;
	l->line = l->rest;
	l->number++;
	while (stop < l->end && *stop != '\n' && (l->keeps_cr || *stop != '\r'))
		stop++;
	l->rest = stop + line_end_length(stop, (size_t)(l->end - stop));
	while (stop > l->line && stop[-1] == '\r')
		stop--;
	l->n = (size_t)(stop - l->line);
	return true;
}

void text_lines_advance(struct text_lines *l, const char *at)
{
	while (l->rest <= at && text_line_next(l))
		continue;
}

void text_line_ends_convert(struct buf *text)
{
	struct buf out = BUF_SECRET(text->len + 1);

	for (struct text_lines l = TEXT_LINES(buf_text(text), text->len); text_line_next(&l);) {
		(void)buf_add(&out, l.line, l.n);
		(void)buf_addc(&out, '\n');
	}
	buf_done(text);
	*text = out;
}

size_t text_length_without_end(const char *text, size_t n)
{
	struct text_lines l = TEXT_LINES(text, n);

	text_lines_advance(&l, l.end);
	return n ? (size_t)(l.line + l.n - text) : 0;
}

static void trim(const char **p, size_t *n, bool marks)
{
	const char *first = NULL, *last = *p, *end = *p + *n;

	for (const char *at = *p; at < end;) {
		ucs4_t c;
		int length = u8_mbtoucr(&c, (const uint8_t *)at, (size_t)(end - at));
		const char *next = at + MAX_OF(length, 1);

		if (length < 0 ||
		    !(uc_is_property_white_space(c) || (marks && c == BYTE_ORDER_MARK))) {
			first = first ? first : at;
			last = next;
		}
		at = next;
	}
	*p = first ? first : *p;
	*n = (size_t)(last - *p);
}

void text_line_trim(struct text_lines *l)
{
	trim(&l->line, &l->n, true);
}

void text_trim(const char **p, size_t *n)
{
	trim(p, n, false);
}

int text_value_read(const char *name, struct buf *text, struct err *e)
{
	size_t start = 0, n = 0;
	struct text_lines l;

	if (encoding_to_utf8(name, text, e) < 0)
		return -EINVAL;
	for (l = TEXT_LINES(buf_text(text), text->len); text_line_next(&l);) {
		text_line_trim(&l);
		if (l.n && n)
			return err_set(e, -EINVAL,
				       "%s:%zu: the value must be one line; remove the others",
				       name, l.number);
		if (l.n) {
			start = (size_t)(l.line - text->p);
			n = l.n;
		}
	}
	buf_cut(text, start + n);
	buf_shift(text, start);
	return 0;
}
