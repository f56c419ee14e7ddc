/*
 * The text of error responses. See refusal.h.
 */
#include "runtime/registry/http/refusal.h"

#include <stdbool.h>
#include <string.h>

#include <jansson.h>

#include "base/mem.h"
#include "base/text/utf8.h"

#define BODY_MAX (64u << 10) /* bytes that are examined */

/* Appends as much as fits. Spaces, control characters and invalid bytes collapse to one space. */
static void text_add(char *ret, size_t max, const char *text, size_t n)
{
	const unsigned char *p = (const unsigned char *)text;
	size_t at = strlen(ret);
	bool gap = false;

	for (size_t i = 0, len; i < n; i += len ? len : 1) {
		len = utf8_length(p + i, n - i);
		if (!len || p[i] <= ' ' || p[i] == 0x7f || (p[i] == 0xc2 && p[i + 1] < 0xa0)) {
			gap = at > 0;
			continue;
		}
		if (at + gap + len >= max)
			break;
		if (gap)
			ret[at++] = ' ';
		memcpy(ret + at, p + i, len);
		at += len;
		gap = false;
	}
	ret[at] = '\0';
}

/* Appends a member if it is a string that adds something. Returns whether it is a string. */
static bool member_add(struct refusal *r, const json_t *object, const char *name)
{
	const char *text = json_string_value(json_object_get(object, name));
	auto_free char *part = NULL;

	if (!str_is_set(text))
		return false;
	part = xasprintf("%s%s", *r->text ? ": " : "", text);
	if (!strstr(r->text, text))
		text_add(r->text, sizeof r->text, part, strlen(part));
	return true;
}

static void json_explain(const json_t *body, struct refusal *ret)
{
	/* Docker Hub's token server, OAuth 2.0 (RFC 6749 §5.2), and API gateways. */
	static const char *const others[] = {"details", "error", "error_description", "message"};
	const json_t *errors = json_object_get(body, "errors");
	const char *code = json_string_value(json_object_get(json_array_get(errors, 0), "code"));

	if (code)
		text_add(ret->code, sizeof ret->code, code, strlen(code));
	for (size_t i = 0; i < json_array_size(errors); i++) {
		const json_t *error = json_array_get(errors, i);

		if (!member_add(ret, error, "message"))
			(void)member_add(ret, error, "code");
		(void)member_add(ret, error, "detail");
	}
	for (size_t i = 0; i < ARRAY_LEN(others); i++)
		(void)member_add(ret, body, others[i]);
}

/* Takes the message of an object store's XML, or the title of an HTML page. */
static void markup_explain(const char *body, struct refusal *ret)
{
	const char *tag = strstr(body, "<Message>");

	if (!tag)
		tag = strcasestr(body, "<title>");
	if (!tag)
		return;
	tag = strchr(tag, '>') + 1;
	text_add(ret->text, sizeof ret->text, tag, strcspn(tag, "<"));
}

void refusal_read(const char *body, size_t n, struct refusal *ret)
{
	auto_free char *text = xstrndup(body, MIN_OF(n, (size_t)BODY_MAX));
	json_t *json = json_loads(text, 0, NULL);

	*ret = (struct refusal){0};
	if (json)
		json_explain(json, ret);
	else if (text[strspn(text, " \t\r\n")] == '<')
		markup_explain(text, ret);
	else
		text_add(ret->text, sizeof ret->text, text, strlen(text));
	json_decref(json);
}
