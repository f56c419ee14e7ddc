/*
 * The decoder of users' text. See encoding.h.
 */
#include "base/text/encoding.h"

#include <errno.h>
#include <string.h>
#include <unistr.h>

#include "base/str.h"
#include "base/text/lines.h"

#define UTF8_MARK "\xef\xbb\xbf"

/* An unpaired surrogate becomes three invalid bytes. Repositories' passwords depend on which. */
static void utf16_decode(struct buf *text, bool little_endian)
{
	const uint8_t *p = (const uint8_t *)text->p;
	struct buf out = {.max = text->len * 2, .secret = text->secret};

	for (size_t i = 2; i + 1 < text->len;) {
		size_t n = MIN_OF((text->len - i) / 2, (size_t)2);
		uint16_t units[2] = {0};
		uint8_t bytes[4];
		ucs4_t c;
		int used;

		for (size_t k = 0; k < n; k++)
			units[k] = (uint16_t)(p[i + 2 * k + little_endian] << 8 |
					      p[i + 2 * k + !little_endian]);
		used = u16_mbtoucr(&c, units, n);
		if (used > 0)
			(void)buf_add(&out, bytes, (size_t)u8_uctomb(bytes, c, sizeof bytes));
		else
			(void)buf_addf(&out, "\xed%c%c", 0x80 | (units[0] >> 6 & 0x3f),
				       0x80 | (units[0] & 0x3f));
		i += used == 2 ? 4 : 2;
	}
	buf_done(text);
	*text = out;
}

void encoding_decode(struct buf *text)
{
	if (str_has_prefix(buf_text(text), "\xff\xfe") ||
	    str_has_prefix(buf_text(text), "\xfe\xff"))
		utf16_decode(text, str_has_prefix(buf_text(text), "\xff\xfe"));
	if (str_has_prefix(buf_text(text), UTF8_MARK))
		buf_shift(text, strlen(UTF8_MARK));
}

struct buf encoding_decoded(const void *p, size_t n)
{
	struct buf text = BUF_SECRET(n + 1);

	if (n)
		(void)buf_add(&text, p, n);
	encoding_decode(&text);
	return text;
}

int encoding_to_utf8(const char *name, struct buf *text, struct err *e)
{
	struct text_lines lines;
	const char *invalid;
	size_t n;

	encoding_decode(text);
	/* A tool that adds a mark may have kept the one that was there. */
	for (n = 0; str_has_prefix(buf_text(text) + n, UTF8_MARK);)
		n += strlen(UTF8_MARK);
	buf_shift(text, n);
	n = strlen(buf_text(text));
	invalid = (const char *)u8_check((const uint8_t *)buf_text(text), n);
	if (!invalid && n == text->len)
		return 0;
	lines = TEXT_LINES(text->p, text->len);
	text_lines_advance(&lines, invalid ? invalid : text->p + n);
	if (!invalid)
		return err_set(e, -EINVAL, "%s:%zu: this line contains a NUL byte", name,
			       lines.number);
	return err_set(
		e, -EINVAL,
		"%s:%zu: this line is not UTF-8: save the file as UTF-8, or convert it (from "
		"Latin-1 with `iconv -f latin1 -t utf-8`)",
		name, lines.number);
}
