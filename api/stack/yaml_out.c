/*
 * Writing YAML. See yaml_out.h.
 */
#include "api/stack/yaml_out.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "base/text/utf8.h"

/* Returns whether both YAML 1.1 and 1.2 read the text as a string if it has no quotes. */
static bool yaml_is_plain(const char *text)
{
	static const char *const words[] = {"true", "false", "yes", "no", "on",
					    "off",  "null",  "y",   "n"};

	if (!isalpha((unsigned char)*text) && *text != '/')
		return false;
	for (size_t i = 0; i < ARRAY_LEN(words); i++)
		if (strcasecmp(text, words[i]) == 0)
			return false;
	for (; *text; text++)
		if (!isalnum((unsigned char)*text) && !strchr("_./@=-", *text) &&
		    (*text != ':' || !text[1]))
			return false;
	return true;
}

/* Returns whether a literal block without indicators preserves the text. */
static bool yaml_is_literal(const char *text)
{
	size_t n = strlen(text);

	for (size_t i = 0; i < n; i++)
		if (!isprint((unsigned char)text[i]) && text[i] != '\n' && text[i] != '\t')
			return false;
	return n > 1 && !isspace((unsigned char)*text) && text[n - 1] == '\n' &&
	       !isspace((unsigned char)text[n - 2]);
}

static void yaml_literal_write(const char *text, int indent, struct buf *ret)
{
	(void)buf_adds(ret, "|\n");
	for (const char *p = text; p[1]; p++) {
		if (*p != '\n' && (p == text || p[-1] == '\n'))
			(void)buf_addf(ret, "%*s", indent, "");
		(void)buf_add(ret, *p == '$' ? "$$" : p, *p == '$' ? 2 : 1);
	}
}

/* Escapes the characters that YAML forbids or takes for line breaks. `text` is valid UTF-8. */
static void yaml_string_write(const char *text, bool is_key, struct buf *ret)
{
	const unsigned char *p = (const unsigned char *)text, *end = p + strlen(text);

	if (yaml_is_plain(text)) {
		(void)buf_adds(ret, text);
		return;
	}
	(void)buf_addc(ret, '"');
	while (p < end) {
		size_t n = *p < 0x80 ? 1 : utf8_length(p, (size_t)(end - p));
		unsigned code = n > 1 ? *p & (0x7fu >> n) : *p;

		for (size_t i = 1; i < n; i++)
			code = code << 6 | (p[i] & 0x3fu);
		if (code == '"' || code == '\\' || code == '\n')
			(void)buf_addf(ret, "\\%c", code == '\n' ? 'n' : *p);
		else if (code == '$' && !is_key)
			(void)buf_adds(ret, "$$");
		else if (code < ' ' || (code >= 0x7f && code < 0xa0) || code == 0x2028 ||
			 code == 0x2029 || (code >= 0xfeff && code <= 0xffff))
			(void)buf_addf(ret, "\\u%04x", code);
		else
			(void)buf_add(ret, p, n);
		p += n ? n : 1;
	}
	(void)buf_addc(ret, '"');
}

static void yaml_scalar_write(const json_t *value, int indent, struct buf *ret)
{
	const char *text = json_string_value(value);

	if (text && yaml_is_literal(text))
		yaml_literal_write(text, indent, ret);
	else if (text)
		yaml_string_write(text, false, ret);
	else if (json_is_integer(value))
		(void)buf_addf(ret, "%lld", json_integer_value(value));
	else if (json_is_real(value))
		(void)buf_addf(ret, "%.15g", json_real_value(value));
	else if (json_is_boolean(value))
		(void)buf_adds(ret, json_is_true(value) ? "true" : "false");
	else
		(void)buf_adds(ret, json_is_object(value)  ? "{}"
				    : json_is_array(value) ? "[]"
							   : "null");
	(void)buf_addc(ret, '\n');
}

static bool yaml_is_block(const json_t *value)
{
	return json_object_size(value) || json_array_size(value);
}

/* The first line is already indented. */
static void yaml_node_write(json_t *value, int indent, struct buf *ret)
{
	const char *key;
	json_t *member;
	int pad = 0;

	if (!yaml_is_block(value))
		yaml_scalar_write(value, indent, ret);
	for (size_t i = 0; i < json_array_size(value); i++) {
		(void)buf_addf(ret, "%*s- ", i ? indent : 0, "");
		yaml_node_write(json_array_get(value, i), indent + 2, ret);
	}
	json_object_foreach (value, key, member) {
		(void)buf_addf(ret, "%*s", pad, "");
		yaml_string_write(key, true, ret);
		if (yaml_is_block(member))
			(void)buf_addf(ret, ":\n%*s", indent + 2, "");
		else
			(void)buf_adds(ret, ": ");
		yaml_node_write(member, indent + 2, ret);
		pad = indent;
	}
}

void yaml_out_write(json_t *document, struct buf *ret)
{
	yaml_node_write(document, 0, ret);
}
