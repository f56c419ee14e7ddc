/*
 * Measures the CPU time of one small UDP packet between two network namespaces.
 *
 * One thread is both the client and the server, and sends one packet at a time. The kernel forwards
 * a packet within the call that sends it, so the thread's CPU time includes the whole path, and no
 * context switch. The result is the median of many short batches, which interrupts do not move.
 *
 * usage: udp_echo CLIENT_NETNS ADDRESS PORT SERVER_NETNS SERVER_PORT SECONDS
 */
#include <arpa/inet.h>
#include <fcntl.h>
#include <sched.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#define PAYLOAD 64    /* bytes */
#define BATCH 20      /* round trips */
#define BATCHES 65536 /* at most */
#define PATIENCE_S 10

static void need(bool ok, const char *what)
{
	if (ok)
		return;
	perror(what);
	exit(1);
}

static double cpu_s(void)
{
	struct timespec now;

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

/* Returns a UDP socket in a namespace. `ret` gets the port, with the wildcard address. */
static int socket_in(const char *netns, const char *port, struct sockaddr_in *ret)
{
	static const struct timeval patience = {PATIENCE_S, 0};
	int fd = open(netns, O_RDONLY | O_CLOEXEC);

	need(fd >= 0 && setns(fd, CLONE_NEWNET) == 0, netns);
	close(fd);
	fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	need(fd >= 0, "socket");
	need(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience) == 0,
	     "setsockopt");
	*ret = (struct sockaddr_in){.sin_family = AF_INET,
				    .sin_port = htons((uint16_t)strtoul(port, NULL, 10))};
	return fd;
}

static void round_trip(int client, int server)
{
	static char bytes[PAYLOAD];
	struct sockaddr_in from;
	socklen_t len = sizeof from;

	need(send(client, bytes, PAYLOAD, 0) == PAYLOAD, "send the request");
	need(recvfrom(server, bytes, PAYLOAD, 0, (struct sockaddr *)&from, &len) == PAYLOAD,
	     "receive the request");
	need(sendto(server, bytes, PAYLOAD, 0, (struct sockaddr *)&from, len) == PAYLOAD,
	     "send the response");
	need(recv(client, bytes, PAYLOAD, 0) == PAYLOAD, "receive the response");
}

static int double_order(const void *pa, const void *pb)
{
	const double *a = pa, *b = pb;

	return (*a > *b) - (*a < *b);
}

static double seconds_per_packet(int client, int server, double seconds)
{
	static double batches[BATCHES];
	const double end = cpu_s() + seconds;
	double now;
	size_t n = 0;

	do {
		const double begin = cpu_s();

		for (int i = 0; i < BATCH; i++)
			round_trip(client, server);
		now = cpu_s();
		batches[n++] = now - begin;
	} while (now < end && n < BATCHES);
	qsort(batches, n, sizeof *batches, double_order);
	return batches[n / 2] / (2 * BATCH);
}

int main(int argc, char **argv)
{
	struct sockaddr_in to, at;
	int client, server;

	if (argc != 7) {
		fprintf(stderr,
			"usage: udp_echo CLIENT_NETNS ADDRESS PORT SERVER_NETNS SERVER_PORT "
			"SECONDS\n");
		return 2;
	}
	client = socket_in(argv[1], argv[3], &to);
	server = socket_in(argv[4], argv[5], &at);
	need(inet_aton(argv[2], &to.sin_addr), argv[2]);
	need(bind(server, (struct sockaddr *)&at, sizeof at) == 0, "bind");
	need(connect(client, (struct sockaddr *)&to, sizeof to) == 0, "connect");
	printf("%f\n", seconds_per_packet(client, server, strtod(argv[6], NULL)) * 1e9);
	return 0;
}
