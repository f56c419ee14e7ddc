/*
 * The loopback port and the browser. See loopback.h.
 */
#include "cli/ui/loopback.h"

#include <netinet/in.h>
#include <netinet/tcp.h>

#include "base/mem.h"
#include "base/spawn.h"

int loopback_listen(unsigned *port, struct err *e)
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

bool browser_is_available(void)
{
	return getenv("DISPLAY") || getenv("WAYLAND_DISPLAY");
}

void browser_open(const char *link)
{
	const struct spawn browser = {.argv = (const char *[]){"xdg-open", link, NULL},
				      .stdio = {SPAWN_KEEP, SPAWN_KEEP, SPAWN_KEEP},
				      .flags = SPAWN_INHERIT};

	(void)spawn_start(&browser, NULL); /* if that fails, the user still has the link */
}
