/*
 * Connections of the HTTP client. See http_client_dial.h.
 */
#include "base/http/http_client_impl.h"

struct http_client *http_client_new_dialing(const char *url, http_dial_fn dial)
{
	struct http_client *c = xcalloc(1, sizeof(*c));

	c->url = xstrdup(url);
	c->idle = -1;
	c->dial = dial;
	return c;
}

int http_client_open(struct http_client *c, struct err *e)
{
	int fd = c->dial ? c->dial(c->url, e) : http_client_connect(c);

	return fd < 0 && !c->dial ? http_client_fail(c, fd, e) : fd;
}
