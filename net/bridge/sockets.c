/*
 * Reads sockets from /proc/net and through sock_diag.
 */
#include "net/bridge/sockets.h"

#include <linux/inet_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>

#include "net/kernel/netlink.h"
#include "net/kernel/netns.h"

#define COLUMN_LOCAL 1 /* columns of /proc/net/tcp and similar files */
#define COLUMN_PEER 2
#define COLUMN_INODE 9
#define WORD_DIGITS 8 /* addresses are printed as 32-bit words in host byte order */

static const char *column(const char *line, int n)
{
	for (line += strspn(line, " "); n > 0; n--) {
		line += strcspn(line, " ");
		line += strspn(line, " ");
	}
	return line;
}

/* Parses one line. An address and port look like "0100007F:1F90". */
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

struct listener_visit {
	void (*fn)(void *arg, const struct net_socket *s);
	void *arg;
};

static int listener_take(void *arg, const struct nlmsghdr *m)
{
	const struct listener_visit *visit = arg;
	const struct nlattr *attrs[INET_DIAG_SKV6ONLY + 1];
	const struct inet_diag_msg *d = nl_message(m, 0, sizeof *d, attrs, INET_DIAG_SKV6ONLY);
	struct net_socket s = {.ip.family = AF_INET, .listens = true};
	struct in6_addr ip;

	if (!d)
		return 0;
	memcpy(&ip, d->id.idiag_src, sizeof ip);
	s.port = ntohs(d->id.idiag_sport);
	if (d->idiag_family == AF_INET) {
		memcpy(s.ip.b, ip.s6_addr, sizeof(struct in_addr));
	} else if (IN6_IS_ADDR_V4MAPPED(&ip)) {
		memcpy(s.ip.b, &ip.s6_addr32[3], sizeof(struct in_addr));
	} else if (!IN6_IS_ADDR_UNSPECIFIED(&ip) || nl_u8(attrs[INET_DIAG_SKV6ONLY])) {
		s.ip.family = AF_INET6;
		memcpy(s.ip.b, &ip, sizeof ip);
	}
	visit->fn(visit->arg, &s);
	return 0;
}

/* Uses the legacy request, because only that returns both families at once. */
int net_listeners_each(int netns_fd, void (*fn)(void *arg, const struct net_socket *s), void *arg,
		       struct err *e)
{
	const struct inet_diag_req request = {.idiag_states = 1u << TCP_LISTEN};
	auto_close int nl = -1;
	auto_batch b = NL_BATCH_INIT;
	int rc = nl_open(netns_fd, NETLINK_SOCK_DIAG, &nl, e);

	if (rc < 0)
		return rc;
	nl_begin(&b, "list the listening sockets", 0, TCPDIAG_GETSOCK, 0, &request, sizeof request);
	nl_end(&b);
	return nl_dump(nl, &b, listener_take, &(struct listener_visit){fn, arg}, e);
}

struct listener_search {
	const struct net_ip *at;
	struct net_listeners *found;
};

static void listener_note(void *arg, const struct net_socket *s)
{
	const struct listener_search *l = arg;
	bool elsewhere = l->at && l->at->family && s->ip.family == AF_INET &&
			 !net_socket_is_everywhere(s) && !net_ip_equal(&s->ip, l->at);

	if (!elsewhere && !net_ip_is_loopback(&s->ip))
		net_listeners_set(l->found, s->port, true);
}

int net_listeners(int netns_fd, const struct net_ip *at, struct net_listeners *ret, struct err *e)
{
	return net_listeners_each(netns_fd, listener_note, &(struct listener_search){at, ret}, e);
}
