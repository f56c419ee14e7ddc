/*
 * Reading a password file. See restic_password.h.
 */
#include "model/value/restic_password.h"

#include <string.h>

#include "base/crypt/secret_memory.h"
#include "base/text/encoding.h"

/* Returns the length of the white space at one end, as Go's unicode.IsSpace() defines it. */
static size_t space_length(const char *p, size_t n, bool at_end)
{
	static const char spaces[] =
		"\t\n\v\f\r \xc2\x85\u00a0\u1680\u2000\u2001\u2002\u2003\u2004"
		"\u2005\u2006\u2007\u2008\u2009\u200a\u2028\u2029\u202f\u205f\u3000";

	for (const char *s = spaces; *s;) {
		size_t len = (uint8_t)*s < 0x80 ? 1 : (uint8_t)*s < 0xe0 ? 2 : 3;

		if (len <= n && memcmp(at_end ? p + n - len : p, s, len) == 0)
			return len;
		s += len;
	}
	return 0;
}

struct bytes restic_password_decode(const struct bytes *file)
{
	auto_buf text = BUF_SECRET(file->n);
	size_t start = 0, end, n;

	(void)buf_add(&text, file->p, file->n);
	(void)encoding_to_utf8("", &text, NULL);
	for (end = text.len; (n = space_length(buf_text(&text), end, true));)
		end -= n;
	while ((n = space_length(buf_text(&text) + start, end - start, false)))
		start += n;
	return (struct bytes){end ? secret_copy(text.p + start, end - start) : NULL, end - start};
}
