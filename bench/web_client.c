/*
 * A traffic generator for web_task.c.
 *
 * It streams data over one connection for SECONDS, and then for as long again opens one connection
 * per request. Its rounds can be much shorter than those of iperf3 and wrk. Connections are closed
 * with a reset, so that a round leaves no ports in TIME_WAIT. It exits on any failure.
 *
 * usage: web_client ADDRESS PORT SECONDS
 */
#include <arpa/inet.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#define PATIENCE_S 60

static void need(bool ok, const char *what)
{
	if (ok)
		return;
	perror(what);
	exit(1);
}

static double now_s(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static int dial(const struct sockaddr_in *to)
{
	static const struct linger reset = {.l_onoff = 1};
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	need(fd >= 0, "socket");
	need(setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset) == 0, "setsockopt");
	need(connect(fd, (const struct sockaddr *)to, sizeof *to) == 0, "connect");
	return fd;
}

static void ask_and_close(int fd)
{
	static const char request[] = "GET / HTTP/1.1\r\n\r\n";
	char answer[256];

	need(write(fd, request, sizeof request - 1) > 0, "write");
	need(read(fd, answer, sizeof answer) > 0, "read");
	close(fd);
}

static double bytes_a_second(const struct sockaddr_in *to, double seconds)
{
	static char zeros[128 << 10];
	int fd = dial(to);
	double begin = now_s(), count = 0;

	do {
		need(write(fd, zeros, sizeof zeros) == sizeof zeros, "write");
		count += sizeof zeros;
	} while (now_s() < begin + seconds);
	need(shutdown(fd, SHUT_WR) == 0 && read(fd, zeros, 1) == 0, "shutdown");
	close(fd);
	return count / (now_s() - begin);
}

static double connections_a_second(const struct sockaddr_in *to, double seconds)
{
	double begin = now_s(), count = 0;

	do {
		ask_and_close(dial(to));
		count++;
	} while (now_s() < begin + seconds);
	return count / (now_s() - begin);
}

int main(int argc, char **argv)
{
	struct sockaddr_in to = {.sin_family = AF_INET};
	double seconds;

	if (argc != 4 || inet_pton(AF_INET, argv[1], &to.sin_addr) != 1) {
		fprintf(stderr, "usage: web_client ADDRESS PORT SECONDS\n");
		return 2;
	}
	to.sin_port = htons((uint16_t)strtoul(argv[2], NULL, 10));
	seconds = strtod(argv[3], NULL);
	alarm(2 * (unsigned)seconds + PATIENCE_S);
	ask_and_close(dial(&to)); /* warm-up */
	printf("tcp %f Gbit/s\n", bytes_a_second(&to, seconds) * 8e-9);
	printf("connections %f 1/s\n", connections_a_second(&to, seconds));
	return 0;
}
