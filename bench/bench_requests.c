/*
 * Measures how many GET requests per second a daemon answers over kept-alive connections.
 *
 * bench_requests SECONDS CONNECTIONS PATH SOCKET uses a Unix socket. If SOCKET is a port number, it
 * uses TLS on the loopback address with the token in SHOAL_TOKEN, and does not verify the server.
 * One thread drives all connections, so that the client takes at most one CPU from the daemon.
 */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "base/buf.h"
#include "base/clock.h"
#include "base/limits/daemon.h"
#include "base/mem.h"

#define CONNECTIONS_MAX 64
#define READ_BLOCK (64u << 10)
#define WAIT_MS 30000
#define LAST_CHUNK "\r\n0\r\n\r\n"

struct connection {
	int fd;
	SSL *ssl; /* NULL on a Unix socket */
	struct buf response;
};

static _Noreturn void die(const char *what)
{
	(void)fprintf(stderr, "bench_requests: %s\n", what);
	exit(1);
}

static void open_unix(struct connection *c, const char *path)
{
	struct sockaddr_un a = {.sun_family = AF_UNIX};

	(void)snprintf(a.sun_path, sizeof a.sun_path, "%s", path);
	c->fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (c->fd < 0 || connect(c->fd, (struct sockaddr *)&a, sizeof a) < 0)
		die("cannot connect to the Unix socket");
}

static void open_tls(struct connection *c, SSL_CTX *ctx, const char *port)
{
	struct sockaddr_in a = {.sin_family = AF_INET,
				.sin_port = htons((uint16_t)strtoul(port, NULL, 10)),
				.sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

	c->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (c->fd < 0 || connect(c->fd, (struct sockaddr *)&a, sizeof a) < 0)
		die("cannot connect to the TLS port");
	(void)setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
	c->ssl = SSL_new(ctx);
	if (!c->ssl || SSL_set_fd(c->ssl, c->fd) != 1 || SSL_connect(c->ssl) != 1)
		die("the TLS handshake failed");
	SSL_set_read_ahead(c->ssl, 1);
	SSL_set_default_read_buffer_len(c->ssl, READ_BLOCK);
}

static void request_send(struct connection *c, const char *request)
{
	int n = (int)strlen(request);

	buf_reset(&c->response);
	if ((c->ssl ? SSL_write(c->ssl, request, n) : (int)write(c->fd, request, (size_t)n)) != n)
		die("cannot send a request");
}

/* Reads what has arrived, and returns whether the response is complete. */
static bool response_read(struct connection *c)
{
	struct buf *b = &c->response;
	const char *body, *length;

	do {
		ssize_t n = buf_reserve(b, READ_BLOCK);

		if (n == 0)
			n = c->ssl ? SSL_read(c->ssl, b->p + b->len, READ_BLOCK)
				   : read(c->fd, b->p + b->len, READ_BLOCK);
		if (n <= 0)
			die("cannot read a response");
		b->len += (size_t)n;
		b->p[b->len] = '\0';
	} while (c->ssl && SSL_has_pending(c->ssl));
	body = strstr(b->p, "\r\n\r\n");
	if (!body)
		return false;
	if (strncmp(b->p, "HTTP/1.1 200", 12) != 0)
		die(b->p);
	length = memmem(b->p, (size_t)(body - b->p), "Content-Length:", 15);
	if (length)
		return (size_t)(body + 4 - b->p) + strtoul(length + 15, NULL, 10) == b->len;
	return strcmp(b->p + b->len - strlen(LAST_CHUNK), LAST_CHUNK) == 0;
}

static double rate_of(struct connection *all, size_t n, const char *request, double seconds)
{
	struct pollfd polls[CONNECTIONS_MAX];
	int64_t start_ns = clock_mono_ns(), span_ns;
	uint64_t count = 0;

	for (size_t i = 0; i < n; i++) {
		polls[i] = (struct pollfd){.fd = all[i].fd, .events = POLLIN};
		request_send(&all[i], request);
	}
	do {
		if (poll(polls, n, WAIT_MS) <= 0)
			die("the daemon does not respond");
		for (size_t i = 0; i < n; i++) {
			if (!polls[i].revents || !response_read(&all[i]))
				continue;
			count++;
			request_send(&all[i], request);
		}
		span_ns = clock_mono_ns() - start_ns;
	} while (count == 0 || (double)span_ns < seconds * NS_PER_SEC);
	return (double)count * NS_PER_SEC / (double)span_ns;
}

int main(int argc, char **argv)
{
	static struct connection all[CONNECTIONS_MAX];
	size_t n = argc == 5 ? strtoul(argv[2], NULL, 10) : 0;
	auto_free char *request = NULL;
	SSL_CTX *ctx;

	if (n == 0 || n > CONNECTIONS_MAX)
		die("usage: bench_requests SECONDS CONNECTIONS PATH SOCKET|PORT");
	ctx = argv[4][0] == '/' ? NULL : SSL_CTX_new(TLS_client_method());
	request = xasprintf("GET %s HTTP/1.1\r\nHost: bench\r\n%s%s%s\r\n", argv[3],
			    ctx ? "Authorization: Bearer " : "",
			    ctx ? str_or_empty(getenv("SHOAL_TOKEN")) : "", ctx ? "\r\n" : "");
	for (size_t i = 0; i < n; i++) {
		all[i].response = BUF_INIT(LIMIT_HTTP_ANSWER);
		if (ctx)
			open_tls(&all[i], ctx, argv[4]);
		else
			open_unix(&all[i], argv[4]);
	}
	(void)printf("requests %.0f requests/s\n", rate_of(all, n, request, strtod(argv[1], NULL)));
	SSL_CTX_free(ctx);
	return 0;
}
