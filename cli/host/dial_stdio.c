/*
 * `system dial-stdio`: relays standard input and output to the daemon's socket.
 *
 * Clients run it on the server to reach the daemon through SSH. Each direction has its own thread,
 * so backpressure in one never stalls the other.
 */
#include <pthread.h>
#include <signal.h>
#include <sys/socket.h>

#include "base/file.h"
#include "base/http/http_client_dial.h"
#include "cli/call.h"
#include "cli/endpoint.h"

#define BLOCK (128u << 10)

/* Copies until the input ends. Returns 0 or -errno. */
static int relay_copy(int from, int to)
{
	char block[BLOCK];
	ssize_t n = 0;
	int rc = 0;

	while (rc == 0 && (n = read(from, block, sizeof block)) > 0)
		rc = file_write_fd(to, block, (size_t)n);
	return n < 0 ? -errno : rc;
}

static void *relay_input(void *arg)
{
	int fd = *(const int *)arg;

	(void)relay_copy(STDIN_FILENO, fd);
	(void)shutdown(fd, SHUT_WR); /* an attached process then sees the end of its input */
	return NULL;
}

int cli_dial_stdio(struct cli *c, const struct flags *f)
{
	static int fd; /* the thread uses it until the process exits */
	struct err e = ERR_INIT;
	struct http_client *http;
	pthread_t thread;
	int rc = call_client(c, &http, &e);

	fd = rc < 0 ? rc : http_client_open(http, &e);
	if (fd < 0)
		return cli_fail(c, &e);
	/* The daemon may respond and close while input is still arriving. */
	(void)signal(SIGPIPE, SIG_IGN);
	rc = -pthread_create(&thread, NULL, relay_input, &fd);
	if (rc == 0) {
		(void)pthread_detach(thread);
		rc = relay_copy(fd, STDOUT_FILENO);
	}
	/* These mean that one side has closed the connection, which is how a relay ends. */
	if (rc == 0 || rc == -EPIPE || rc == -ECONNRESET)
		return 0;
	(void)err_code(&e, rc, "cannot relay the connection to %s", c->endpoint->url);
	return cli_fail(c, &e);
}
