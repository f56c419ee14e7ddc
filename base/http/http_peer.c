/*
 * The client behind a request. See http_peer.h.
 */
#include "base/http/http_peer.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#include "base/http/http_tls.h"
#include "base/mem.h"

/* An IPv4 client of an IPv6 socket is shown with its IPv4 address. */
void http_address_format(const struct sockaddr_storage *addr, char ret[HTTP_ADDRESS_MAX])
{
	const struct sockaddr_in *v4 = (const struct sockaddr_in *)addr;
	const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)addr;
	bool brackets = addr->ss_family == AF_INET6 && !IN6_IS_ADDR_V4MAPPED(&v6->sin6_addr);
	char ip[INET6_ADDRSTRLEN] = "unknown";

	if (brackets)
		(void)inet_ntop(AF_INET6, &v6->sin6_addr, ip, sizeof ip);
	else if (addr->ss_family == AF_INET6)
		(void)inet_ntop(AF_INET, &v6->sin6_addr.s6_addr[12], ip, sizeof ip);
	else if (addr->ss_family == AF_INET)
		(void)inet_ntop(AF_INET, &v4->sin_addr, ip, sizeof ip);
	(void)snprintf(ret, HTTP_ADDRESS_MAX, brackets ? "[%s]:%u" : "%s:%u", ip,
		       ntohs(addr->ss_family == AF_INET6 ? v6->sin6_port : v4->sin_port));
}

struct http_origin *http_origin_new(enum http_transport transport, int fd,
				    const struct sockaddr_storage *addr)
{
	struct http_origin *o = xcalloc(1, sizeof *o);
	struct ucred cred = {.uid = (uid_t)-1};

	if (transport == HTTP_UNIX || transport == HTTP_UNIX_READ_ONLY) {
		(void)getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &cred, &(socklen_t){sizeof cred});
		(void)snprintf(o->peer.address, sizeof o->peer.address, "pid %d", (int)cred.pid);
		(void)snprintf(o->peer.user, sizeof o->peer.user, "uid %u", (unsigned)cred.uid);
	} else {
		http_address_format(addr, o->peer.address);
	}
	o->refs = 1;
	o->peer.transport = transport;
	return o;
}

struct http_origin *http_origin_ref(struct http_origin *o)
{
	o->refs++;
	return o;
}

void http_origin_unref(struct http_origin *o)
{
	if (--o->refs > 0)
		return;
	certs_done(&o->peer.chain);
	free(o->credential);
	free(o->account);
	free(o);
}

bool http_origin_on_probation(const struct http_origin *o)
{
	return o->peer.transport == HTTP_TLS && !o->credential;
}

const struct http_peer *http_req_peer(const struct http_req *req)
{
	return &req->origin->peer;
}

uint64_t *http_req_mark(struct http_req *req)
{
	return &req->origin->mark;
}

int http_req_admit(struct http_req *req, const char *credential, const char *account)
{
	struct http_origin *o = req->origin;
	bool first = o->tunnel && !o->tunnel->admitted;
	bool moves = account && (!o->account || strcmp(o->account, account) != 0);

	if (o->peer.transport != HTTP_TLS)
		return 0;
	if (moves && o->tunnel && !http_tls_may_admit(o->tunnel->tls, account))
		return -EMFILE;
	if (moves)
		str_set(&o->account, account);
	if (!o->credential || strcmp(o->credential, credential) != 0)
		str_set(&o->credential, credential);
	if (first)
		http_tunnel_admit(o->tunnel);
	return 0;
}

void http_req_allow_body(struct http_req *req)
{
	struct http_tunnel *t = req->origin->tunnel;

	if (t && t->held) {
		t->held = false;
		http_tunnel_settle(t, 0);
	}
}

void http_req_on_reply(struct http_req *req, void (*replied)(void *arg, int status), void *arg)
{
	req->replied = replied;
	req->replied_arg = arg;
}

void http_reply_anonymous(struct http_req *req)
{
	req->anonymous = true;
}
