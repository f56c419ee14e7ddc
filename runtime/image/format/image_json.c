/*
 * Parsing JSON as leniently as Go does. See image_json.h.
 *
 * If jansson refuses a text, it is given a repaired copy. Syntax errors are copied as they are.
 */
#include "runtime/image/format/image_json.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/json_error.h"
#include "base/text/utf8.h"

#define REPLACEMENT "\xef\xbf\xbd" /* U+FFFD */
#define ESCAPE_LEN ((size_t)6)     /* of \uXXXX */

/* Returns the UTF-16 code unit of the \uXXXX escape at `s`, or -1 if there is none. */
static long escaped_unit(const char *s, size_t n)
{
	char hex[5] = "";

	if (n < ESCAPE_LEN || s[0] != '\\' || s[1] != 'u')
		return -1;
	memcpy(hex, s + 2, 4);
	return strspn(hex, "0123456789abcdefABCDEF") == 4 ? strtol(hex, NULL, 16) : -1;
}

static bool is_high_surrogate(long unit)
{
	return unit >= 0xd800 && unit <= 0xdbff;
}

static bool is_low_surrogate(long unit)
{
	return unit >= 0xdc00 && unit <= 0xdfff;
}

/* Appends one character or escape of a string. Returns the number of bytes consumed. */
static size_t character_repair(const char *s, size_t n, struct buf *ret)
{
	long unit = escaped_unit(s, n);
	size_t len = *s == '\\' ? MIN_OF(n, (size_t)2) : utf8_length((const unsigned char *)s, n);

	if (is_high_surrogate(unit) &&
	    is_low_surrogate(escaped_unit(s + ESCAPE_LEN, n - ESCAPE_LEN)))
		len = 2 * ESCAPE_LEN;
	else if (len == 0 || unit == 0 || is_high_surrogate(unit) || is_low_surrogate(unit)) {
		(void)buf_adds(ret, REPLACEMENT);
		return len == 0 ? 1 : ESCAPE_LEN;
	}
	(void)buf_add(ret, s, len);
	return len;
}

/*
 * Appends one number, and returns the number of bytes consumed. One that overflows is replaced by a
 * floating-point number, which integer members still refuse.
 */
static size_t number_repair(const char *s, size_t n, struct buf *ret)
{
	json_error_t why;
	json_t *value;
	size_t len = 1;

	while (len < n && s[len] && strchr("0123456789+-.eE", s[len]))
		len++;
	value = json_loadb(s, len, JSON_DECODE_ANY, &why);
	if (!value && json_error_code(&why) == json_error_numeric_overflow)
		(void)buf_adds(ret, "1e308");
	else
		(void)buf_add(ret, s, len);
	json_decref(value);
	return len;
}

static void text_repair(const char *text, size_t n, struct buf *ret)
{
	bool quoted = false;

	for (size_t i = 0; i < n;) {
		if (quoted && text[i] != '"') {
			i += character_repair(text + i, n - i, ret);
		} else if (text[i] == '-' || isdigit((unsigned char)text[i])) {
			i += number_repair(text + i, n - i, ret);
		} else {
			quoted ^= text[i] == '"';
			(void)buf_addc(ret, text[i++]);
		}
	}
}

json_t *image_json_parse(const char *text, size_t n, struct err *e)
{
	auto_buf repaired = BUF_INIT(n * strlen(REPLACEMENT) + 1);
	json_t *value = json_loadb(text, n, JSON_DECODE_ANY, NULL);
	json_error_t why;

	if (value)
		return value;
	text_repair(text, n, &repaired);
	value = json_loadb(buf_text(&repaired), repaired.len, JSON_DECODE_ANY, &why);
	if (!value)
		(void)err_set(e, -EINVAL, "invalid JSON: %s (line %d)", json_error_message(&why),
			      why.line);
	return value;
}

int image_json_read(const struct table *t, const char *text, size_t n, void *ret, struct err *e)
{
	json_auto_t *value = image_json_parse(text, n, e);

	return value ? json_read_value(t, value, ret, e) : -EINVAL;
}
