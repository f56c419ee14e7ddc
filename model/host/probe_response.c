/*
 * Parses the response to an HTTP probe, which is untrusted. See probe_response.h.
 */
#include "model/host/probe_response.h"

#include <ctype.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"

#define STATUS_AT (sizeof "HTTP/1.1 " - 1)

struct response_text {
	const char *p;
	size_t n;
};

static struct response_text response_take(struct response_text *rest, size_t n)
{
	struct response_text taken = {rest->p, MIN_OF(n, rest->n)};

	rest->p += taken.n;
	rest->n -= taken.n;
	return taken;
}

/* Takes the next line, without its ending. Returns false if it is incomplete. */
static bool response_line(struct response_text *rest, struct response_text *ret)
{
	const char *end = memchr(rest->p, '\n', rest->n);

	if (!end)
		return false;
	*ret = response_take(rest, (size_t)(end - rest->p) + 1);
	ret->n -= ret->n > 1 && end[-1] == '\r' ? 2 : 1;
	return true;
}

/* Removes the prefix if the line has it, in any case. */
static bool response_skip(struct response_text *line, const char *prefix)
{
	size_t n = strlen(prefix);

	return line->n >= n && strncasecmp(line->p, prefix, n) == 0 && response_take(line, n).n;
}

static size_t response_number(struct response_text text, int base)
{
	char digits[32] = {0};

	memcpy(digits, text.p, MIN_OF(text.n, sizeof digits - 1));
	return strtoul(digits, NULL, base);
}

/* Appends to the output. Runs of white space become one space, and unprintable bytes "?". */
static void response_show(struct probe_response *r, const char *p, size_t n)
{
	size_t len = strlen(r->output);

	for (size_t i = 0; i < n && len < LIMIT_PROBE_OUTPUT; i++) {
		unsigned char c = (unsigned char)p[i];

		if (!isspace(c))
			r->output[len++] = (char)(c > ' ' && c <= '~' ? c : '?');
		else if (len && r->output[len - 1] != ' ')
			r->output[len++] = ' ';
	}
	r->output[len] = '\0';
}

static void response_describe(struct probe_response *r, const char *title,
			      struct response_text text)
{
	r->output[0] = '\0';
	response_show(r, title, strlen(title));
	response_show(r, text.p, text.n);
}

/* Takes `n` bytes of the body. Returns whether all of them have arrived. */
static bool response_body(struct response_text *rest, size_t n, struct probe_response *r)
{
	struct response_text body = response_take(rest, n);

	if (!r->passed)
		response_show(r, body.p, body.n);
	return body.n == n;
}

static bool response_chunks(struct response_text *rest, struct probe_response *r)
{
	struct response_text line;

	while (response_line(rest, &line)) {
		size_t n = response_number(line, 16);

		if (!response_body(rest, n, r) || !response_line(rest, &line))
			return false;
		if (!n)
			return true;
	}
	return false;
}

/* Returns the code of a status line, or 0 if it is none. */
static size_t response_status(struct response_text line)
{
	size_t code;

	if (line.n <= STATUS_AT || line.p[STATUS_AT - 1] != ' ' || !response_skip(&line, "HTTP/1."))
		return 0;
	(void)response_take(&line, 1);
	code = response_number(line, 10);
	return code >= 100 && code <= 999 ? code : 0;
}

/* Parses one message. Returns true if it was an interim response, which another one follows. */
static bool response_message(struct response_text *rest, struct probe_response *r)
{
	struct response_text line = *rest;
	bool has_line = response_line(rest, &line), chunked = false;
	size_t code = has_line ? response_status(line) : 0, length = SIZE_MAX;

	if (!code) {
		response_describe(r,
				  has_line || line.n
					  ? "the response is not HTTP: "
					  : "the connection was closed without a response",
				  line);
		r->complete = has_line;
		return false;
	}
	r->passed = code >= 200 && code < 400;
	(void)response_take(&line, STATUS_AT);
	response_describe(r, "HTTP ", line);
	response_show(r, ": ", 2);
	for (;;) {
		if (!response_line(rest, &line))
			return false;
		if (!line.n)
			break;
		if (response_skip(&line, "Content-Length:"))
			length = response_number(line, 10);
		else if (response_skip(&line, "Transfer-Encoding:"))
			chunked = true;
	}
	if (code < 200)
		return true;
	r->complete = code == 204 || code == 304 ||
		      (chunked ? response_chunks(rest, r) : response_body(rest, length, r));
	return false;
}

void probe_response_parse(const char *data, size_t n, struct probe_response *ret)
{
	struct response_text rest = {data, MIN_OF(n, (size_t)LIMIT_PROBE_RESPONSE)};

	*ret = (struct probe_response){0};
	while (response_message(&rest, ret))
		continue;
	ret->complete |= n >= LIMIT_PROBE_RESPONSE;
	for (size_t len = strlen(ret->output); len && strchr(": ", ret->output[len - 1]); len--)
		ret->output[len - 1] = '\0';
}
