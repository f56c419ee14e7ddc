/*
 * The parser for simple requests. See http_simple.h.
 */
#include "base/http/http_simple.h"

#include <stdbool.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"

static bool char_is_digit(char c)
{
	return c >= '0' && c <= '9';
}

static bool char_is_name(char c)
{
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || char_is_digit(c) || c == '-';
}

static bool char_is_host(char c)
{
	return char_is_name(c) || c == '.' || c == ':';
}

static bool char_is_visible(char c)
{
	return c > ' ' && c < 0x7f;
}

static bool char_is_value(char c)
{
	return c == ' ' || char_is_visible(c);
}

static inline size_t span(const char *text, bool (*allowed)(char c))
{
	size_t n = 0;

	while (allowed(text[n]))
		n++;
	return n;
}

/*
 * Terminates and returns the allowed characters at `*at`, and advances past `delimiter`. Returns
 * NULL if there are none, they begin or end with a space, or something else follows them.
 */
static inline const char *part_take(char **at, bool (*allowed)(char c), const char *delimiter)
{
	char *part = *at, *end = part + span(part, allowed);

	if (end == part || *part == ' ' || end[-1] == ' ' ||
	    strncmp(end, delimiter, strlen(delimiter)) != 0)
		return NULL;
	*end = '\0';
	*at = end + strlen(delimiter);
	return part;
}

static bool method_is_simple(const char *method)
{
	static const char *const methods[] = {"POST", "GET", "DELETE", "HEAD", "PUT"};

	for (size_t i = 0; method && i < ARRAY_LEN(methods); i++)
		if (strcmp(method, methods[i]) == 0)
			return true;
	return false;
}

const char *http_simple_header(const struct http_simple *r, const char *name)
{
	/* The first letter rules out most headers without a call. */
	for (size_t i = 0; i < r->headers_count; i++)
		if ((*r->headers[i].name | 0x20) == (*name | 0x20) &&
		    strcasecmp(r->headers[i].name, name) == 0)
			return r->headers[i].value;
	return NULL;
}

static bool head_parse(struct http_simple *r)
{
	char *at = r->text;

	r->method = part_take(&at, char_is_name, " ");
	r->target = part_take(&at, char_is_visible, " HTTP/1.1\r\n");
	if (!method_is_simple(r->method) || !r->target || *r->target != '/')
		return false;
	while (at[0] != '\r' || at[1] != '\n') {
		const char *name = part_take(&at, char_is_name, ": ");
		const char *value = part_take(&at, char_is_value, "\r\n");

		if (!name || !value || r->headers_count == HTTP_SIMPLE_HEADERS ||
		    http_simple_header(r, name))
			return false;
		r->headers[r->headers_count].name = name;
		r->headers[r->headers_count++].value = value;
	}
	r->body = at + 2;
	r->body_len = r->len - (size_t)(r->body - r->text);
	return true;
}

static bool headers_are_simple(const struct http_simple *r)
{
	const char *host = http_simple_header(r, "Host");
	const char *connection = http_simple_header(r, "Connection");
	const char *length = str_or_empty(http_simple_header(r, "Content-Length"));

	return host && !host[span(host, char_is_host)] && !length[span(length, char_is_digit)] &&
	       strtoull(length, NULL, 10) == r->body_len &&
	       (!connection || strcasecmp(connection, "keep-alive") == 0) &&
	       !http_simple_header(r, "Transfer-Encoding") && !http_simple_header(r, "Expect") &&
	       !http_simple_header(r, "Upgrade");
}

struct http_simple *http_simple_parse(const char *p, size_t len)
{
	struct http_simple *r;

	if (len > HTTP_SIMPLE_BYTES)
		return NULL;
	r = xmalloc(sizeof *r + len + 1);
	r->headers_count = 0;
	r->len = len;
	*(char *)mempcpy(r->text, p, len) = '\0';
	if (head_parse(r) && headers_are_simple(r))
		return r;
	http_simple_free(r);
	return NULL;
}

void http_simple_free(struct http_simple *r)
{
	if (r)
		mem_burn(r, sizeof *r + r->len);
}
