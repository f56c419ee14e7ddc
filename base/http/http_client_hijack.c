/*
 * Connection setup of the HTTP client, and hijacked connections for attach and exec.
 */
#include "base/http/http_client_impl.h"

#include <netdb.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "base/file.h"
#include "base/limits/daemon.h"
#include "base/mem.h"
#include "base/nss/nss.h"

#define ERROR_WAIT_S 10 /* wait for the body of an error response */
#define KEEPALIVE_S 30  /* between probes of an idle TCP connection */

static int connect_unix(const char *path)
{
	struct sockaddr_un addr = {.sun_family = AF_UNIX};
	auto_close int fd = -1;

	if (strlen(path) >= sizeof(addr.sun_path))
		return -ENAMETOOLONG;
	memcpy(addr.sun_path, path, strlen(path) + 1);
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0 || connect(fd, (struct sockaddr *)&addr, sizeof(addr)) < 0)
		return -errno;
	return TAKE_FD(fd);
}

/* Sends small writes at once, and keeps a quiet stream alive through NAT and firewalls. */
static void tcp_tune(int fd)
{
	int on = 1, seconds = KEEPALIVE_S;

	(void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &seconds, sizeof seconds);
	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &seconds, sizeof seconds);
	(void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
}

static int connect_any(const struct addrinfo *list)
{
	int rc = -EHOSTUNREACH;

	for (; list; list = list->ai_next) {
		auto_close int fd = socket(list->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);

		if (fd >= 0 && connect(fd, list->ai_addr, list->ai_addrlen) == 0)
			return TAKE_FD(fd);
		rc = -errno;
	}
	return rc;
}

char *http_client_host_name(const struct http_client *c)
{
	size_t n = (size_t)(strrchr(c->host, ':') - c->host);

	if (n >= 2 && c->host[0] == '[' && c->host[n - 1] == ']')
		return xstrndup(c->host + 1, n - 2);
	return xstrndup(c->host, n);
}

static int connect_tcp(const struct http_client *c)
{
	struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *list = NULL;
	auto_free char *host = http_client_host_name(c);
	int fd;

	if (nss_getaddrinfo(host, strrchr(c->host, ':') + 1, &hints, &list) != 0)
		return -EHOSTUNREACH;
	fd = connect_any(list);
	freeaddrinfo(list);
	if (fd >= 0)
		tcp_tune(fd);
	return fd;
}

int http_client_connect(const struct http_client *c)
{
	return c->socket_path ? connect_unix(c->socket_path) : connect_tcp(c);
}

static int send_request(int fd, struct http_client *c, const struct http_call *call)
{
	auto_buf b = BUF_SECRET(LIMIT_HTTP_HEADERS + LIMIT_JSON_BODY);

	buf_addf(&b, "%s %s HTTP/1.1\r\nHost: %s\r\n", call->method, call->path,
		 c->host ? c->host : "shoal.localhost");
	buf_addf(&b,
		 "User-Agent: Shoal-Client/" SHOAL_VERSION " (linux)\r\n"
		 "Connection: Upgrade\r\nUpgrade: %s\r\n",
		 call->upgrade ? call->upgrade : "tcp");
	if (call->body)
		buf_addf(&b, "Content-Type: %s\r\n",
			 call->body_type ? call->body_type : "application/json");
	buf_addf(&b, "Content-Length: %zu\r\n", call->body ? call->body_len : 0);
	buf_adds(&b, str_or_empty(c->headers));
	for (const char *const *h = call->headers; h && *h; h++)
		buf_addf(&b, "%s\r\n", *h);
	buf_adds(&b, "\r\n");
	if (call->body)
		buf_add(&b, call->body, call->body_len);
	return buf_status(&b) < 0 ? -EMSGSIZE : file_write_fd(fd, b.p, b.len);
}

/* Reads the headers. Anything after the empty line is the start of the body. */
static int read_head(int fd, struct http_answer *a)
{
	char block[4096];
	ssize_t n = 0, used = 0;

	while (!used) {
		n = read(fd, block, sizeof(block));
		if (n <= 0)
			return n == 0 ? -ECONNRESET : -errno;
		used = http_answer_feed(a, block, (size_t)n);
	}
	if (used > 0)
		buf_add(&a->body, block + used, (size_t)(n - used));
	return (int)MIN_OF(used, 0);
}

/* Reads an error response's body up to its Content-Length, or to EOF if it has none. */
static void read_refusal(int fd, struct http_answer *a)
{
	auto_free char *length = http_answer_header(a, "Content-Length");
	size_t want = length ? strtoull(length, NULL, 10) : SIZE_MAX;
	struct timeval wait = {.tv_sec = ERROR_WAIT_S};
	char block[4096];
	ssize_t n = 1;

	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &wait, sizeof(wait));
	while (a->body.len < want && n > 0) {
		n = read(fd, block, sizeof(block));
		if (n > 0 && buf_add(&a->body, block, (size_t)n) < 0)
			break;
	}
}

static int hijack(int fd, struct http_client *c, const struct http_call *call,
		  struct http_answer *ret, struct err *e)
{
	int rc = send_request(fd, c, call);

	/*
	 * The daemon may reject the request and close before reading all of it. Read its response.
	 */
	if (rc == 0 || rc == -EPIPE || rc == -ECONNRESET)
		rc = read_head(fd, ret);
	if (rc == -EMSGSIZE)
		return err_code(e, rc, "the request to shoald at %s failed", c->url);
	if (rc < 0)
		return http_client_lost(c, rc, false, e);
	if (ret->status != 101 && ret->status != 200)
		read_refusal(fd, ret);
	return 0;
}

int http_client_hijack(struct http_client *c, const struct http_call *call, struct http_answer *ret,
		       int *ret_fd, struct err *e)
{
	auto_close int fd = http_client_open(c, e);
	int rc;

	*ret_fd = -1;
	if (fd < 0)
		return fd;
	http_answer_init(ret, call);
	rc = hijack(fd, c, call, ret, e);
	if (rc < 0) {
		http_answer_done(ret);
		return rc;
	}
	if (ret->status == 101 || ret->status == 200)
		*ret_fd = TAKE_FD(fd);
	return 0;
}
