/*
 * `shoal ui`: serves the daemon's web UI on a loopback port, through the CLI's own connection.
 */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <string.h>

#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/spawn.h"
#include "cli/call.h"
#include "cli/ui/ui_server.h"

/* Fails early, with the daemon's reason, instead of opening a page that can show nothing. */
static int ui_daemon_check(struct cli *c, struct err *e)
{
	auto_buf self = CALL_PATH, problems = CALL_PATH, swarm = CALL_PATH;
	int rc;

	path_add(&self, "/access/self");
	path_add(&problems, "/problems");
	path_add(&swarm, "/swarm");
	rc = call_do(c, "GET", buf_text(&self), NULL, e);
	if (rc == -ENOENT && strstr(err_text(e), "page not found"))
		return err_set(e, rc,
			       "the daemon at %s has no web UI: upgrade it, or use another manager",
			       c->endpoint->url);
	if (rc < 0)
		return rc;
	/* This succeeds without a quorum, which the page then explains. Older daemons lack it. */
	rc = call_do(c, "GET", buf_text(&problems), NULL, e);
	return rc == -ENOENT ? call_do(c, "GET", buf_text(&swarm), NULL, e) : rc;
}

/* Returns the listening socket or -errno. A `*port` of 0 is replaced by a free one. */
static int ui_listen(unsigned *port, struct err *e)
{
	auto_close int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	struct sockaddr_in address = {.sin_family = AF_INET,
				      .sin_port = htons((uint16_t)*port),
				      .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t len = sizeof address;
	const int on = 1;

	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) < 0 ||
	    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) < 0 ||
	    bind(fd, (struct sockaddr *)&address, len) < 0 || listen(fd, SOMAXCONN) < 0 ||
	    getsockname(fd, (struct sockaddr *)&address, &len) < 0)
		return err_sys(e, "cannot listen on 127.0.0.1:%u (choose another with --port)",
			       *port);
	*port = ntohs(address.sin_port);
	return TAKE_FD(fd);
}

/* Replaces the login link and prints it. */
static void ui_link_renew(struct cli *c, struct ui_server *s, bool open)
{
	auto_free char *link = ui_server_link(s, (int64_t)clock_mono_ms(), open);
	const struct spawn browser = {.argv = (const char *[]){"xdg-open", link, NULL},
				      .stdio = {SPAWN_KEEP, SPAWN_KEEP, SPAWN_KEEP},
				      .flags = SPAWN_INHERIT};

	(void)fprintf(c->out, "%s\n", link);
	(void)fflush(c->out);
	if (open) /* if that fails, the user still has the link */
		(void)spawn_start(&browser, NULL);
}

/* Runs until poll() fails. */
static int ui_serve(struct cli *c, struct ui_server *s, int listener, struct err *e)
{
	struct pollfd fds[] = {{listener, POLLIN, 0}, {STDIN_FILENO, POLLIN, 0}};
	char typed[256];

	while (poll(fds, ARRAY_LEN(fds), -1) >= 0 || errno == EINTR) {
		int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);

		if (fd >= 0)
			ui_server_accept(s, fd);
		if (!fds[1].revents)
			continue;
		fds[1].revents = 0;
		if (read(STDIN_FILENO, typed, sizeof typed) > 0)
			ui_link_renew(c, s, false);
		else
			fds[1].fd = -1;
	}
	return err_sys(e, "cannot wait for connections");
}

int cli_ui(struct cli *c, const struct flags *f)
{
	static struct ui_server server = {.lock = PTHREAD_MUTEX_INITIALIZER}; /* threads use it */
	bool desktop = getenv("DISPLAY") || getenv("WAYLAND_DISPLAY");
	int64_t port = flag_get(f, "port")->number;
	struct err e = ERR_INIT;
	auto_close int listener = -1;

	server.port = (unsigned)port;
	if (port < 0 || port > UINT16_MAX)
		(void)err_set(&e, -EINVAL, "invalid --port: use a number from 1 to 65535");
	else if (ui_daemon_check(c, &e) == 0)
		listener = ui_listen(&server.port, &e);
	if (listener < 0)
		return cli_fail(c, &e);
	server.endpoint = c->endpoint;
	id_host(server.key);
	(void)signal(SIGPIPE, SIG_IGN);
	(void)signal(SIGCHLD, SIG_IGN); /* nothing waits for xdg-open or ssh */
	(void)signal(SIGTTIN, SIG_IGN); /* keep serving as a background job */
	(void)fprintf(c->err,
		      "Open this link, which works once. Press Enter for another, or Ctrl-C to "
		      "stop.\n");
	ui_link_renew(c, &server, desktop && !flag_true(f, "no-open"));
	(void)ui_serve(c, &server, listener, &e);
	return cli_fail(c, &e);
}
