/*
 * The remote shell of a jailed rsync, whose connection is already open. See jail_tool.h.
 */
#include <fcntl.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/file.h"
#include "runtime/container/jail/jail_tool.h"

/* rsync leaves its end of the standard streams non-blocking. */
static void bytes_forward(int from, int to)
{
	char bytes[128 << 10];
	ssize_t n;

	(void)fcntl(from, F_SETFL, 0);
	(void)fcntl(to, F_SETFL, 0);
	while ((n = read(from, bytes, sizeof bytes)) > 0 &&
	       file_write_fd(to, bytes, (size_t)n) == 0)
		;
	(void)shutdown(to, SHUT_WR);
}

int jail_relay_main(void)
{
	pid_t pid = fork();

	if (pid == 0)
		bytes_forward(STDIN_FILENO, JAIL_RELAY_FD);
	else if (pid > 0)
		bytes_forward(JAIL_RELAY_FD, STDOUT_FILENO);
	if (pid > 0)
		(void)kill(pid, SIGKILL);
	return pid < 0;
}
