/*
 * Fuzzes what an API client sends before it is authenticated, through a real server.
 *
 * The first byte selects whether the rest replaces the handshake or follows it as plaintext, and
 * the size of the pieces in which it arrives. No request is admitted, so at most one may reach the
 * handler, and the connection must end.
 *
 * The option -detect_leaks=0 leaves only the check at exit. Each thread's random
 * generator is in OpenSSL's locked heap, which LeakSanitizer does not scan.
 *
 * Input: What an API client sends before it is authenticated
 * Runs in: `shoald`, as root
 * Covers: base/http/http_mhd.c:target_span,tail_read,target_take,is_token,is_host,head_line
 * Covers: base/http/http_mhd.c:ends_chunked,*_check
 * Options: -detect_leaks=0
 */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>

#include "base/clock.h"
#include "base/crypt/crypto.h"
#include "base/http/http_peer.h"
#include "base/limits/crypt.h"
#include "base/mem.h"

#define INPUT_MAX 32768 /* the sockets take this much even if the server reads nothing */
#define DEADLINE_MS 60000
#define TURNS_MAX 1000 /* of the loop, until the client resets the connection */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static uv_loop_t loop;
static struct http_server *server;
static SSL_CTX *clients;
static unsigned requests;

static void require(bool ok)
{
	if (!ok)
		abort();
}

static void on_request(struct http_req *req, void *data)
{
	struct buf empty = BUF_INIT(1);

	require(++requests == 1);
	http_reply(req, 401, "text/plain", &empty);
}

static void server_start(void)
{
	const struct http_server_opts opts = {.request = on_request};
	auto_buf chain = BUF_INIT(LIMIT_PEM), pem = BUF_SECRET(LIMIT_PEM);
	auto_pkey *key = NULL;
	auto_cert *cert = NULL;
	struct err e = ERR_INIT;

	crypto_init();
	require(uv_loop_init(&loop) == 0 && pkey_new(&key, &e) == 0 &&
		cert_new_root(key, clock_wall_ns(), &cert, &e) == 0 &&
		cert_write(cert, &chain, &e) == 0 && pkey_write(key, &pem, &e) == 0 &&
		http_server_new(&loop, &opts, &server, &e) == 0 &&
		http_server_use_tls(server, &e) == 0 &&
		http_server_certificate(server, chain.p, pem.p, &e) == 0 &&
		http_server_listen(server, "tcp://127.0.0.1:0", NULL, &e) == 0);
	clients = SSL_CTX_new(TLS_client_method());
	/* The pool's threads must release OpenSSL's state before it exits. */
	require(atexit(uv_library_shutdown) == 0);
}

static void server_run(uint64_t deadline_ms)
{
	require(clock_mono_ms() < deadline_ms);
	(void)uv_run(&loop, UV_RUN_NOWAIT);
}

static int client_connect(void)
{
	const struct sockaddr_in to = {.sin_family = AF_INET,
				       .sin_port = htons((uint16_t)http_server_port(server)),
				       .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	require(connect(fd, (const struct sockaddr *)&to, sizeof to) == 0 || errno == EINPROGRESS);
	(void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
	return fd;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	uint64_t deadline_ms = clock_mono_ms() + DEADLINE_MS;
	auto_close int fd = -1;
	SSL *ssl = NULL;

	if (size == 0 || size > INPUT_MAX)
		return 0;
	if (!server)
		server_start();
	requests = 0;
	fd = client_connect();
	if (data[0] & 1) {
		ssl = SSL_new(clients);
		require(SSL_set_fd(ssl, fd) == 1);
		while (SSL_connect(ssl) != 1)
			server_run(deadline_ms);
	}
	for (size_t at = 1, n; at < size; at += n) {
		n = MIN_OF(size - at, (size_t)data[0] / 2 + 1);
		if (ssl ? SSL_write(ssl, data + at, (int)n) <= 0 : write(fd, data + at, n) < 0)
			break;
		server_run(deadline_ms);
	}
	(void)shutdown(fd, SHUT_WR);
	/*
	 * After an incomplete request, a half-closed connection can last until its timeout. Turns
	 * during the handshake do not count, or the request could arrive during the next input.
	 */
	for (unsigned turns = 0; turns < TURNS_MAX; turns += http_server_clients(server)) {
		if (poll(&(struct pollfd){.fd = fd, .events = POLLRDHUP}, 1, 0) != 0)
			break;
		server_run(deadline_ms);
	}
	(void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger));
	fd_close_at(&fd);
	while (http_server_clients(server) > 0)
		server_run(deadline_ms);
	SSL_free(ssl);
	ERR_clear_error();
	return 0;
}
