/*
 * Reachability probes over ICMP, TCP and UDP.
 */
#include "net/reach.h"

#include <netinet/icmp6.h>
#include <netinet/ip_icmp.h>
#include <poll.h>
#include <string.h>

#include "base/clock.h"
#include "base/id.h"
#include "net/kernel/netns.h"

#define RESEND_MS 300u
#define RESET_MS 250u  /* how long a new connection is watched for a reset */
#define ECHO_SMALL 68u /* bytes; the minimum IPv4 MTU */
#define IP4_HEADER 20u
#define IP6_HEADER 40u

/* An ICMP or ICMPv6 echo header. `token` covers the identifier and the sequence number. */
struct echo_head {
	uint8_t type, code;
	uint16_t sum;
	uint32_t token;
};

static int reach_open(const struct net_reach *r)
{
	bool v6 = r->to.family == AF_INET6, echo = r->kind == NET_REACH_ECHO;
	int type = echo ? SOCK_RAW : r->kind == NET_REACH_TCP ? SOCK_STREAM : SOCK_DGRAM;
	int icmp = v6 ? (int)IPPROTO_ICMPV6 : (int)IPPROTO_ICMP, whole = IP_PMTUDISC_DO;
	struct sockaddr_storage to;
	socklen_t len = net_ip_sockaddr(&r->to, echo ? 0 : r->port, &to);
	auto_visit visit = NETNS_VISIT_INIT;
	auto_close int fd = -1;
	int rc = r->kind == NET_REACH_NONE ? -ENOSYS : netns_enter(&visit, r->netns_fd, NULL);

	if (rc < 0)
		return rc;
	fd = socket(r->to.family, type | SOCK_NONBLOCK | SOCK_CLOEXEC, echo ? icmp : 0);
	if (fd < 0)
		return -errno;
	if (setsockopt(fd, v6 ? SOL_IPV6 : SOL_IP, v6 ? IPV6_MTU_DISCOVER : IP_MTU_DISCOVER, &whole,
		       sizeof whole) < 0)
		return -errno;
	if (connect(fd, (struct sockaddr *)&to, len) < 0 && errno != EINPROGRESS)
		return -errno;
	return TAKE_FD(fd);
}

/* The payload is all zeros and adds nothing to the checksum. The kernel computes it for ICMPv6. */
static int echo_send(const struct net_reach *r, int fd, uint32_t token)
{
	bool v6 = r->to.family == AF_INET6;
	size_t size = MAX_OF(r->size, ECHO_SMALL) - (v6 ? IP6_HEADER : IP4_HEADER);
	auto_free struct echo_head *head = xcalloc(1, size);
	uint32_t sum = (ICMP_ECHO << 8) + (token >> 16) + (token & UINT16_MAX);

	while (sum >> 16)
		sum = (sum >> 16) + (sum & UINT16_MAX);
	*head = (struct echo_head){v6 ? ICMP6_ECHO_REQUEST : ICMP_ECHO, 0, htons((uint16_t)~sum),
				   htonl(token)};
	return send(fd, head, size, 0) < 0 ? -errno : -EAGAIN;
}

/* Returns the probe's result, or -EAGAIN while it is pending. So does reach_read(). */
static int reach_send(const struct net_reach *r, int fd, uint32_t token)
{
	if (r->kind == NET_REACH_ECHO)
		return echo_send(r, fd, token);
	return r->kind == NET_REACH_UDP && send(fd, "", 0, 0) < 0 ? -errno : -EAGAIN;
}

static int reach_read(const struct net_reach *r, int fd, uint32_t token)
{
	bool v6 = r->to.family == AF_INET6;
	uint8_t packet[IP4_HEADER + sizeof(struct echo_head)] = {0};
	struct echo_head head;
	int error = 0;
	socklen_t len = sizeof error;

	if (r->kind == NET_REACH_TCP)
		return getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len) < 0 ? -errno : -error;
	if (recv(fd, packet, sizeof packet, 0) < 0)
		return -errno;
	if (r->kind == NET_REACH_UDP)
		return 0;
	memcpy(&head, packet + (v6 ? 0 : IP4_HEADER), sizeof head);
	if (head.type != (v6 ? ICMP6_ECHO_REPLY : ICMP_ECHOREPLY))
		return -EAGAIN;
	return ntohl(head.token) == token ? 0 : -EAGAIN;
}

/*
 * Closes the connection and returns -ECONNRESET if it was reset by `until_ms`. A relay accepts
 * first, and resets the connection if nothing listens behind it.
 */
static int connection_end(int fd, uint64_t until_ms)
{
	struct pollfd watched = {.fd = fd, .events = POLLIN};
	uint64_t now = clock_mono_ms();
	char first;
	int rc;

	(void)poll(&watched, 1, now < until_ms ? (int)(until_ms - now) : 0);
	rc = recv(fd, &first, 1, 0) < 0 && errno == ECONNRESET ? -ECONNRESET : 0;
	close(fd);
	return rc;
}

static bool reach_is_connected(const struct net_reach *r)
{
	return r->kind == NET_REACH_TCP && r->result == 0;
}

/* Returns whether any probe is still pending. Established connections move from `fds` to `held`. */
static bool reach_step(struct net_reach *v, struct pollfd *fds, int *held, size_t n, uint32_t token,
		       bool sends)
{
	bool waits = false;

	for (size_t i = 0; i < n; i++, token++) {
		int rc = fds[i].revents ? reach_read(&v[i], fds[i].fd, token) : -EAGAIN;

		if (rc == -EAGAIN && sends && fds[i].fd >= 0)
			rc = reach_send(&v[i], fds[i].fd, token);
		if (rc != -EAGAIN) {
			v[i].result = rc;
			if (reach_is_connected(&v[i]))
				held[i] = TAKE_FD(fds[i].fd);
			else
				close(TAKE_FD(fds[i].fd));
		}
		fds[i].revents = 0;
		waits |= fds[i].fd >= 0;
	}
	return waits;
}

void net_reach_all(struct net_reach *v, size_t n, unsigned wait_ms)
{
	auto_free struct pollfd *fds = xcalloc(n + 1, sizeof *fds);
	auto_free int *held = xcalloc(n + 1, sizeof *held);
	uint32_t token = (uint32_t)random_u64();
	uint64_t now, end, next = 0;

	for (size_t i = 0; i < n; i++) {
		fds[i].fd = reach_open(&v[i]);
		fds[i].events = v[i].kind == NET_REACH_TCP ? POLLOUT : POLLIN;
		v[i].result = fds[i].fd < 0 ? fds[i].fd : -ETIMEDOUT;
	}
	now = clock_mono_ms();
	end = now + wait_ms;
	while (reach_step(v, fds, held, n, token, now >= next) && now < end) {
		if (now >= next)
			next = now + RESEND_MS;
		(void)poll(fds, n, (int)(MIN_OF(next, end) - now));
		now = clock_mono_ms();
	}
	for (size_t i = 0; i < n; i++) {
		fd_close_at(&fds[i].fd);
		if (reach_is_connected(&v[i]))
			v[i].result = connection_end(held[i], now + RESET_MS);
	}
}
