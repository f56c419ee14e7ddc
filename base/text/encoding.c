/*
 * Normalization of text files to UTF-8. See encoding.h.
 */
#include "base/text/encoding.h"

#include <errno.h>
#include <string.h>

#include "base/text/utf8.h"

#define MARK "\xef\xbb\xbf"

static void utf8_add(struct buf *ret, uint32_t c)
{
	if (c < 0x80) {
		(void)buf_addc(ret, (char)c);
		return;
	}
	if (c >= 0x10000)
		(void)buf_addc(ret, (char)(0xf0 | c >> 18));
	if (c >= 0x800)
		(void)buf_addc(ret, (char)((c < 0x10000 ? 0xe0 : 0x80) | (c >> 12 & 0x3f)));
	(void)buf_addc(ret, (char)((c < 0x800 ? 0xc0 : 0x80) | (c >> 6 & 0x3f)));
	(void)buf_addc(ret, (char)(0x80 | (c & 0x3f)));
}

/* Some Windows shells and editors save UTF-16. An unpaired surrogate fails validation later. */
static void from_utf16(struct buf *text)
{
	const unsigned char *p = (const unsigned char *)text->p;
	struct buf out = {.max = text->len * 2, .secret = text->secret};
	bool little = p[0] == 0xff;

	for (size_t i = 2; i + 1 < text->len; i += 2) {
		uint32_t c =
			little ? p[i] | (uint32_t)p[i + 1] << 8 : p[i + 1] | (uint32_t)p[i] << 8;
		uint32_t low = 0;

		if (c >= 0xd800 && c < 0xdc00 && i + 3 < text->len)
			low = little ? p[i + 2] | (uint32_t)p[i + 3] << 8
				     : p[i + 3] | (uint32_t)p[i + 2] << 8;
		if (low >= 0xdc00 && low < 0xe000) {
			c = 0x10000 + ((c - 0xd800) << 10) + (low - 0xdc00);
			i += 2;
		}
		utf8_add(&out, c);
	}
	buf_done(text);
	*text = out;
}

static bool begins(const struct buf *text, const char *with, size_t n)
{
	return text->len >= n && memcmp(text->p, with, n) == 0;
}

int encoding_to_utf8(const char *name, struct buf *text, struct err *e)
{
	size_t line = 1, n;

	if (begins(text, "\xff\xfe", 2) || begins(text, "\xfe\xff", 2))
		from_utf16(text);
	if (begins(text, MARK, 3)) {
		text->len -= 3;
		memmove(text->p, text->p + 3, text->len + 1); /* including the NUL */
	}
	for (size_t i = 0; i < text->len; i += n) {
		n = utf8_length((const unsigned char *)text->p + i, text->len - i);
		if (n == 0)
			return err_set(e, -EINVAL,
				       "%s:%zu: this line is not UTF-8: save the file as UTF-8, or "
				       "convert it (from Latin-1 with `iconv -f latin1 -t utf-8`)",
				       name, line);
		if (!text->p[i])
			return err_set(e, -EINVAL, "%s:%zu: this line contains a NUL byte", name,
				       line);
		line += text->p[i] == '\n';
	}
	return 0;
}
