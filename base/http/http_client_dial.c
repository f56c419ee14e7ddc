/*
 * Connections of the HTTP client. See http_client_dial.h.
 */
#include "base/http/http_client_impl.h"

#include "base/limits/client.h"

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
	auto_free char *name = NULL;
	int fd;

	if (c->dial)
		return c->dial(c->url, e);
	fd = http_client_connect(c);
	if (fd < 0)
		return http_client_fail(c, fd, e);
	if (!c->tls)
		return fd;
	name = http_client_host_name(c);
	fd = client_tls_start(c->tls, fd, name, LIMIT_CLIENT_HANDSHAKE_MS, e);
	return fd < 0 ? err_wrap(e, "cannot connect to shoald at %s", c->url) : fd;
}
