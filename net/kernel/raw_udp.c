/*
 * Raw UDP sockets. See raw_udp.h.
 */
#include "net/kernel/raw_udp.h"

#include <errno.h>
#include <linux/filter.h>
#include <netinet/in.h>
#include <netinet/udp.h>
#include <string.h>

#include "base/mem.h"

static int filter_attach(int fd, uint8_t family, uint16_t port, uint32_t offset,
			 const uint32_t words[2])
{
	struct sock_filter code[] = {
		/* X is the offset of the UDP header. */
		BPF_STMT(BPF_LDX | (family == AF_INET ? BPF_B | BPF_MSH : BPF_IMM), 0),
		BPF_STMT(BPF_LD | BPF_W | BPF_IND, offset),
		BPF_JUMP(BPF_JMP | BPF_JEQ, ntohl(words[0]), 0, 5),
		BPF_STMT(BPF_LD | BPF_W | BPF_IND, offset + 4),
		BPF_JUMP(BPF_JMP | BPF_JEQ, ntohl(words[1]), 0, 3),
		BPF_STMT(BPF_LD | BPF_H | BPF_IND, offsetof(struct udphdr, dest)),
		BPF_JUMP(BPF_JMP | BPF_JEQ, port, 0, 1),
		BPF_STMT(BPF_RET, UINT16_MAX),
		BPF_STMT(BPF_RET, 0),
	};
	const struct sock_fprog program = {ARRAY_LEN(code), code};

	return setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program);
}

int raw_udp_open(const struct net_ip *ip, uint16_t port, uint32_t offset, const void *match)
{
	/* As for a tunnel's packets, routers may fragment IPv4. Only IPv6 requires a checksum. */
	const int fragment = IP_PMTUDISC_DONT, checksum = offsetof(struct udphdr, check);
	auto_close int fd =
		socket(ip->family, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, IPPROTO_UDP);
	struct sockaddr_storage local;
	socklen_t len = net_ip_sockaddr(ip, 0, &local);
	uint32_t words[2];

	memcpy(words, match, sizeof words);
	if (fd < 0 || filter_attach(fd, ip->family, port, offset, words) < 0 ||
	    (ip->family == AF_INET
		     ? setsockopt(fd, SOL_IP, IP_MTU_DISCOVER, &fragment, sizeof fragment)
		     : setsockopt(fd, SOL_IPV6, IPV6_CHECKSUM, &checksum, sizeof checksum)) < 0 ||
	    bind(fd, (struct sockaddr *)&local, len) < 0)
		return -errno;
	return TAKE_FD(fd);
}

/* A connected socket gets only its peer's packets, but sendto() may still name any address. */
int raw_udp_mute(int fd, const struct net_ip *ip)
{
	struct sockaddr_storage self;
	socklen_t len = net_ip_sockaddr(ip, 0, &self);

	return connect(fd, (struct sockaddr *)&self, len) < 0 ? -errno : 0;
}
