/*
 * Connections from a proxy that has terminated TLS. See http_server_accept_proxied().
 *
 * Such a connection is a tunnel without a TLS session, so it has the same probation and limits as
 * any remote client. In place of a handshake it has one line with the client's address (The PROXY
 * protocol, section 2.1).
 */
#include "base/http/http_tls.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#define PROXY_LINE_MAX 107 /* bytes, with the CRLF */

static int proxy_line_parse(const char *line, struct sockaddr_storage *ret)
{
	struct sockaddr_in *v4 = (struct sockaddr_in *)ret;
	struct sockaddr_in6 *v6 = (struct sockaddr_in6 *)ret;
	char family[2], ip[INET6_ADDRSTRLEN], digits[6];
	unsigned long port;

	if (sscanf(line, "PROXY TCP%1[46] %45s %*s %5[0-9]", family, ip, digits) != 3)
		return -EPROTO;
	port = strtoul(digits, NULL, 10);
	if (port > UINT16_MAX)
		return -EPROTO;
	if (family[0] == '4') {
		v4->sin_family = AF_INET;
		v4->sin_port = htons((uint16_t)port);
		return inet_pton(AF_INET, ip, &v4->sin_addr) == 1 ? 0 : -EPROTO;
	}
	v6->sin6_family = AF_INET6;
	v6->sin6_port = htons((uint16_t)port);
	return inet_pton(AF_INET6, ip, &v6->sin6_addr) == 1 ? 0 : -EPROTO;
}

int http_proxied_read(struct http_tunnel *t)
{
	struct sockaddr_storage addr = {0};
	char part[PROXY_LINE_MAX];
	ssize_t n = recv(t->client.fd, part, sizeof part - t->in.len, MSG_PEEK);
	const char *end;

	if (n <= 0)
		return n < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : -ECONNRESET;
	end = memchr(part, '\n', (size_t)n);
	if (end)
		n = end + 1 - part;
	if (recv(t->client.fd, part, (size_t)n, 0) != n || buf_add(&t->in, part, (size_t)n) < 0)
		return -EIO;
	if (!end)
		return t->in.len < sizeof part ? 0 : -EMSGSIZE;
	if (proxy_line_parse(buf_text(&t->in), &addr) < 0)
		return -EPROTO;
	buf_done(&t->in);
	http_tunnel_set_client(t, &addr);
	t->stage = TUNNEL_OPEN;
	return 0;
}

void http_server_accept_proxied(struct http_server *s, int fd)
{
	if (s->closing || (!s->tls && http_server_use_tls(s, NULL) < 0) ||
	    !http_server_may_accept(s) || !http_tls_may_accept(s->tls, -1)) {
		(void)send(fd, HTTP_FULL_RESPONSE, strlen(HTTP_FULL_RESPONSE), MSG_NOSIGNAL);
		(void)close(fd);
		return;
	}
	http_tls_accept(s->tls, fd, &(struct sockaddr_storage){.ss_family = AF_UNSPEC}, true);
}
