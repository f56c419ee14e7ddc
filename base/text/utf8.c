/*
 * UTF-8 validation, repair and character counting. See utf8.h.
 */
#include "base/text/utf8.h"

#include <string.h>

#include "base/buf.h"

size_t utf8_length(const unsigned char *s, size_t n)
{
	size_t len = s[0] < 0x80   ? 1
		     : s[0] < 0xc2 ? 0
		     : s[0] < 0xe0 ? 2
		     : s[0] < 0xf0 ? 3
		     : s[0] < 0xf5 ? 4
				   : 0;

	if (len == 0 || len > n)
		return 0;
	for (size_t i = 1; i < len; i++)
		if ((s[i] & 0xc0) != 0x80)
			return 0;
	if ((s[0] == 0xe0 && s[1] < 0xa0) || (s[0] == 0xed && s[1] > 0x9f) ||
	    (s[0] == 0xf0 && s[1] < 0x90) || (s[0] == 0xf4 && s[1] > 0x8f))
		return 0;
	return len;
}

bool utf8_is_valid(const char *text, size_t n)
{
	for (size_t i = 0; i < n;) {
		size_t length = utf8_length((const unsigned char *)text + i, n - i);

		if (!length)
			return false;
		i += length;
	}
	return true;
}

size_t utf8_count(const char *text)
{
	size_t n = 0;

	for (; *text; text++)
		n += ((unsigned char)*text & 0xc0) != 0x80;
	return n;
}

char *utf8_repair(const char *text)
{
	auto_buf out = BUF_INIT(SIZE_MAX / 2);

	if (!text)
		return NULL;
	for (const char *end = text + strlen(text); text < end;) {
		size_t n = utf8_length((const unsigned char *)text, (size_t)(end - text));

		(void)(n ? buf_add(&out, text, n) : buf_adds(&out, "\xef\xbf\xbd"));
		text += n ? n : 1;
	}
	return buf_take(&out);
}
