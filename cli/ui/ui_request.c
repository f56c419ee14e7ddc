/*
 * Parses and checks a browser's request. See ui_request.h.
 */
#include "cli/ui/ui_request.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"

#define DIGITS "0123456789"
#define LETTERS "abcdefghijklmnopqrstuvwxyz"
#define LENGTH_DIGITS_MAX 12

static bool header_is_passed_on(const char *name)
{
	static const char *const names[] = {"Accept-Encoding",   "Content-Type",
					    "If-Match",          "If-None-Match",
					    "Sec-WebSocket-Key", "Sec-WebSocket-Version"};

	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (strcasecmp(name, names[i]) == 0)
			return true;
	return false;
}

static const char *text_after(const char *text, const char *mark)
{
	const char *p = strstr(text, mark);

	return p ? p + strlen(mark) : "";
}

static int ui_header_take(const char *name, const char *value, struct ui_request *r,
			  struct buf *headers)
{
	if (header_is_passed_on(name)) {
		(void)buf_addf(headers, "%s: %s\r\n", name, value);
	} else if (strcasecmp(name, "Host") == 0) {
		r->host = value;
	} else if (strcasecmp(name, "Origin") == 0) {
		r->origin = value;
	} else if (strcasecmp(name, "Authorization") == 0) {
		r->credential = text_after(value, "Bearer ");
	} else if (strcasecmp(name, "Sec-WebSocket-Protocol") == 0) {
		r->credential = text_after(value, ", bearer.");
		(void)buf_addf(headers, "%s: %.*s\r\n", name, (int)strcspn(value, ","), value);
	} else if (strcasecmp(name, "Upgrade") == 0) {
		r->upgrade = strcasecmp(value, "websocket") == 0;
	} else if (strcasecmp(name, "Content-Length") == 0) {
		if (value[strspn(value, DIGITS)] || strlen(value) > LENGTH_DIGITS_MAX)
			return -EINVAL;
		r->body_len = strtoull(value, NULL, 10);
	} else if (strcasecmp(name, "Transfer-Encoding") == 0) {
		return -EINVAL;
	}
	return 0;
}

/* Cuts off the next line. Returns NULL if it has a control character, or no CRLF. */
static char *ui_line_next(char **rest)
{
	char *line = *rest, *p = line;

	while ((unsigned char)*p >= ' ')
		p++;
	if (p[0] != '\r' || p[1] != '\n')
		return NULL;
	*p = '\0';
	*rest = p + 2;
	return line;
}

int ui_request_parse(char *head, struct ui_request *ret, struct buf *ret_headers)
{
	struct ui_request r = {.host = "", .origin = "", .credential = ""};
	char *line = ui_line_next(&head);

	r.method = strsep(&line, " ");
	r.target = strsep(&line, " ");
	if (!line || strcmp(line, "HTTP/1.1") != 0 || r.target[0] != '/')
		return -EINVAL;
	while (*head) {
		const char *name;

		line = ui_line_next(&head);
		name = strsep(&line, ":");
		if (!name || !line ||
		    ui_header_take(name, line + strspn(line, " "), &r, ret_headers) < 0)
			return -EINVAL;
	}
	*ret = r;
	return 0;
}

/* Checking Host defeats DNS rebinding, in which another site's name resolves to this host. */
bool ui_request_is_local(const struct ui_request *r, unsigned port)
{
	auto_free char *by_address = xasprintf("127.0.0.1:%u", port);
	auto_free char *by_name = xasprintf("localhost:%u", port);
	auto_free char *own = xasprintf("http://%s", r->host);

	return (strcmp(r->host, by_address) == 0 || strcmp(r->host, by_name) == 0) &&
	       (!*r->origin || strcmp(r->origin, own) == 0);
}

bool ui_request_is_for_file(const struct ui_request *r)
{
	return strcmp(r->method, "GET") == 0 && !r->upgrade && !r->body_len &&
	       strncmp(r->target, "/ui/", strlen("/ui/")) == 0 && !strstr(r->target, "..") &&
	       !r->target[strspn(r->target, LETTERS DIGITS "/.")];
}
