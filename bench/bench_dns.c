/*
 * Benchmarks the embedded DNS server.
 *
 * It enters a container's network namespace and queries 127.0.0.11 for the address of NAME, a
 * single label, with several queries in flight. It fails if a response is missing or has no
 * address.
 *
 * usage: bench_dns NAMESPACE NAME SECONDS
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>

#include "base/clock.h"
#include "net/dns/dns_msg.h"
#include "net/kernel/netns.h"

#define UNDER_WAY 16
#define LABEL_MAX 63

static int fail(const char *what)
{
	fprintf(stderr, "bench_dns: %s\n", what);
	return 1;
}

static int server_dial(const char *path)
{
	const struct timeval patience = {.tv_sec = 20};
	auto_close int netns = open(path, O_RDONLY | O_CLOEXEC), fd = -1;
	auto_visit visit = NETNS_VISIT_INIT;
	struct sockaddr_storage to;
	socklen_t n = net_ip_sockaddr(&(struct net_ip){AF_INET, {127, 0, 0, 11}}, 53, &to);

	if (netns < 0 || netns_enter(&visit, netns, NULL) < 0)
		return -1;
	fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience) < 0 ||
	    connect(fd, (struct sockaddr *)&to, n) < 0)
		return -1;
	return TAKE_FD(fd);
}

static size_t query_make(const char *name, uint8_t ret[DNS_UDP_MIN])
{
	static const uint8_t head[DNS_HEADER] = {[2] = 1, [5] = 1}, tail[] = {0, DNS_A, 0, 1};
	size_t n = strlen(name);

	memcpy(ret, head, sizeof head);
	ret[DNS_HEADER] = (uint8_t)n;
	memcpy(ret + DNS_HEADER + 1, name, n + 1);
	memcpy(ret + DNS_HEADER + n + 2, tail, sizeof tail);
	return DNS_HEADER + n + 2 + sizeof tail;
}

int main(int argc, char **argv)
{
	uint8_t query[DNS_UDP_MIN], answer[DNS_UDP_MIN];
	uint64_t asked = 0, answered = 0, begin, end;
	auto_close int fd = -1;
	size_t n;

	if (argc != 4 || strlen(argv[2]) > LABEL_MAX)
		return fail("usage: bench_dns NAMESPACE NAME SECONDS");
	fd = server_dial(argv[1]);
	if (fd < 0)
		return fail("cannot open a socket in that namespace");
	n = query_make(argv[2], query);
	begin = clock_mono_ms();
	end = begin + (uint64_t)(strtod(argv[3], NULL) * 1000);
	do {
		ssize_t got;

		for (; asked < answered + UNDER_WAY; asked++)
			if (send(fd, query, n, 0) < 0)
				return fail("cannot send a query");
		got = recv(fd, answer, sizeof answer, 0);
		if (got < DNS_HEADER || !dns_answers(query, n, answer, (size_t)got) || !answer[7])
			return fail("a query returned no address");
		answered++;
	} while (clock_mono_ms() <= end);
	printf("dns_answers %.0f answers/s\n",
	       1000.0 * (double)answered / (double)(clock_mono_ms() - begin));
	return 0;
}
