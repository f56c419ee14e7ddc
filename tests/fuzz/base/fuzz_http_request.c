/*
 * Fuzzes what the HTTP server parses itself, around libmicrohttpd.
 *
 * The input is what a client sends, directly or through the HTTP proxy. The request's path selects
 * how its body is read. No body may exceed the input, and each connection must end.
 *
 * Input: Request heads, chunked uploads and PROXY lines from API clients
 * Runs in: `shoald`, as root
 * Covers: base/http/http_direct.c:direct_line,direct_chunk_begin,direct_data,http_direct_read
 * Covers: base/http/http_proxied.c:*_parse,*_read
 * Dictionary: base/http/http_mhd.c base/http/http_req.c base/http/http_tunnel.c
 * Options: -max_len=8192
 */
#include <signal.h>
#include <sys/un.h>

#include "base/clock.h"
#include "base/http/http_direct.h"
#include "base/http/http_server.h"
#include "base/http/http_tls.h"
#include "base/log.h"
#include "fuzz/input.h"

#define DEADLINE_MS 60000
#define BODY_MAX 256
#define TURNS_MAX 100 /* of the loop, until the client gives up */

static uv_loop_t loop;
static struct http_server *server;
static struct sockaddr_un address = {.sun_family = AF_UNIX};
static socklen_t address_len = sizeof address;
static size_t unread; /* bytes of the input that no body has had yet */
static bool proxied;

static void body_count(size_t n)
{
	assert(n <= unread);
	unread -= n;
}

static int direct_check(void *data, struct err *e)
{
	return 0;
}

/* The socket has the whole input already, so reading cannot block the loop. */
static void on_direct(struct http_direct *d, void *data)
{
	struct err e = ERR_INIT;
	char part[BODY_MAX];
	ssize_t n;

	if (!d)
		return;
	while ((n = http_direct_read(d, part, sizeof part, &e)) > 0)
		body_count((size_t)n);
	http_direct_close(d, fuzz_accepted((int)n, &e) ? 200 : 400, NULL);
}

static void on_body(struct http_req *req, struct buf *body, const struct err *e, void *data)
{
	if (!e)
		body_count(body->len);
	http_reply(req, e ? 400 : 200, NULL, NULL);
}

static void on_request(struct http_req *req, void *data)
{
	static const struct http_direct_opts direct = {.opened = on_direct, .check = direct_check};
	const char *path = http_req_path(req);

	assert(*path == '/');
	if (strcmp(path, "/direct") == 0 && !proxied)
		http_reply_direct(req, &direct);
	else if (strcmp(path, "/body") == 0)
		http_req_read_body(req, BODY_MAX, on_body, NULL);
	else
		http_reply(req, 404, NULL, NULL);
}

/* Listens at an abstract address that the kernel chooses. */
static void server_start(void)
{
	const struct http_server_opts opts = {.request = on_request};
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	log_set_level(LOG_LEVEL_ERROR);
	(void)signal(SIGPIPE, SIG_IGN);
	assert(bind(fd, (struct sockaddr *)&address, sizeof(sa_family_t)) == 0 &&
	       listen(fd, 1) == 0);
	assert(getsockname(fd, (struct sockaddr *)&address, &address_len) == 0);
	assert(uv_loop_init(&loop) == 0 && http_server_new(&loop, &opts, &server, NULL) == 0);
	assert(http_server_listen_fd(server, fd, NULL) == 0);
}

/* Returns the client's socket, which has sent the input. */
static int client_connect(struct fuzz_input in)
{
	int fd;

	if (proxied) {
		int accepted = fuzz_socket(in, &fd);

		assert(fcntl(accepted, F_SETFL, O_NONBLOCK) == 0);
		http_server_accept_proxied(server, accepted);
		return fd;
	}
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert(connect(fd, (struct sockaddr *)&address, address_len) == 0);
	assert(file_write_fd(fd, in.p, in.n) == 0 && shutdown(fd, SHUT_WR) == 0);
	return fd;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct fuzz_input in = {(const char *)data, MIN_OF(size, FUZZ_SOCKET_MAX)};
	uint64_t deadline_ms = clock_mono_ms() + DEADLINE_MS;
	auto_close int fd = -1;
	char response[4096];
	unsigned turns = 0;
	ssize_t n;

	if (!server)
		server_start();
	unread = in.n;
	proxied = in.n >= 2 && memcmp(in.p, "PR", 2) == 0;
	fd = client_connect(in);
	do {
		assert(clock_mono_ms() < deadline_ms);
		/* After an incomplete request, a half-closed connection can last until its timeout.
		 */
		if (++turns == TURNS_MAX)
			(void)shutdown(fd, SHUT_RDWR);
		(void)uv_run(&loop, UV_RUN_NOWAIT);
		n = recv(fd, response, sizeof response, MSG_DONTWAIT);
	} while (n > 0 || (n < 0 && errno == EAGAIN) || http_server_clients(server) > 0);
	return 0;
}
