/*
 * See sockets.h.
 */
#include "net/sockets.h"

#include <stdio.h>
#include <string.h>

#include "net/netns.h"

#define COLUMN_LOCAL 1 /* in a line of /proc/net/tcp and its like */
#define COLUMN_PEER 2
#define COLUMN_INODE 9
#define WORD_DIGITS 8 /* addresses stand there as 32-bit words, in the host's byte order */

static const char *column(const char *line, int n)
{
	for (line += strspn(line, " "); n > 0; n--) {
		line += strcspn(line, " ");
		line += strspn(line, " ");
	}
	return line;
}

/* An address with its port is "0100007F:1F90". */
static bool socket_read(const char *line, uint8_t family, struct net_socket *ret)
{
	const char *local = column(line, COLUMN_LOCAL), *peer = column(line, COLUMN_PEER);
	size_t digits = (size_t)net_ip_size(family) * 2;

	if (strcspn(local, ":") != digits || !local[digits])
		return false;
	*ret = (struct net_socket){.ip.family = family,
				   .port = (uint16_t)strtoul(local + digits + 1, NULL, 16),
				   .listens = peer[strspn(peer, "0:")] == ' ',
				   .inode = strtoul(column(line, COLUMN_INODE), NULL, 10)};
	for (size_t i = 0; i < digits; i += WORD_DIGITS) {
		auto_free char *text = xstrndup(local + i, WORD_DIGITS);
		uint32_t word = (uint32_t)strtoul(text, NULL, 16);

		memcpy(ret->ip.b + i / 2, &word, sizeof word);
	}
	return true;
}

int net_sockets_each(int netns_fd, enum net_port_protocol protocol, uint8_t family,
		     bool (*fn)(void *arg, const struct net_socket *s), void *arg)
{
	auto_free char *path =
		xasprintf("/proc/thread-self/net/%s%s", net_port_protocol_name(protocol),
			  family == AF_INET6 ? "6" : "");
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = netns_enter(&visit, netns_fd, NULL);
	struct net_socket s;
	char line[256];
	FILE *f;

	if (rc < 0)
		return rc;
	f = fopen(path, "re");
	if (!f)
		return -errno;
	while (fgets(line, sizeof line, f))
		if (socket_read(line, family, &s) && !fn(arg, &s))
			break;
	(void)fclose(f);
	return 0;
}
