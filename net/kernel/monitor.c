/*
 * Subscribes to rtnetlink notifications and parses them. See monitor.h.
 */
#include "net/kernel/monitor.h"

#include <arpa/inet.h>
#include <linux/filter.h>
#include <linux/netconf.h>
#include <linux/rtnetlink.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>

#include "base/limits/network/network.h"
#include "base/mem.h"
#include "net/kernel/link.h"

/*
 * Passes everything except routes whose protocol is above RTPROT_STATIC, which are those of routing
 * daemons, DHCP clients and router advertisements. Classic BPF loads in network byte order.
 */
static int filter_attach(int fd)
{
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_H | BPF_ABS, offsetof(struct nlmsghdr, nlmsg_type)),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, htons(RTM_NEWROUTE), 1, 0),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, htons(RTM_DELROUTE), 0, 2),
		BPF_STMT(BPF_LD | BPF_B | BPF_ABS,
			 NLMSG_HDRLEN + offsetof(struct rtmsg, rtm_protocol)),
		BPF_JUMP(BPF_JMP | BPF_JGT | BPF_K, RTPROT_STATIC, 1, 0),
		BPF_STMT(BPF_RET | BPF_K, UINT32_MAX),
		BPF_STMT(BPF_RET | BPF_K, 0),
	};
	const struct sock_fprog program = {ARRAY_LEN(code), code};

	return setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program);
}

int net_monitor_open(int netns_fd, int *ret_fd, struct err *e)
{
	static const unsigned groups[] = {
		RTNLGRP_LINK,       RTNLGRP_IPV4_IFADDR,  RTNLGRP_IPV6_IFADDR,
		RTNLGRP_IPV4_ROUTE, RTNLGRP_IPV6_ROUTE,   RTNLGRP_IPV4_RULE,
		RTNLGRP_IPV6_RULE,  RTNLGRP_IPV4_NETCONF, RTNLGRP_IPV6_NETCONF,
	};
	struct sockaddr_nl at = {.nl_family = AF_NETLINK};
	auto_close int fd = -1;
	int rc = nl_open(netns_fd, NETLINK_ROUTE, &fd, e);

	if (rc < 0)
		return rc;
	for (size_t i = 0; i < ARRAY_LEN(groups); i++)
		at.nl_groups |= 1u << (groups[i] - 1);
	if (filter_attach(fd) < 0 || bind(fd, (struct sockaddr *)&at, sizeof at) < 0)
		return err_sys(e, "cannot watch network interfaces and routes");
	*ret_fd = TAKE_FD(fd);
	return 0;
}

/* Returns an attribute that follows a family header of `size` bytes, or NULL. */
static const struct nlattr *attribute(const struct nlmsghdr *m, size_t size, unsigned type)
{
	const struct nlattr *a[RTA_MAX + 1];

	return nl_message(m, 0, size, a, RTA_MAX) ? a[type] : NULL;
}

static struct net_notice link_notice(const struct nlmsghdr *m)
{
	struct net_notice n = {0};
	struct link l;

	if (link_parse(m, &l) == 0) {
		n.index = l.index;
		n.master = l.master;
		memcpy(n.name, l.name, sizeof n.name);
	}
	return n;
}

/* The kernel does not report the route that a new one has replaced. */
static struct net_notice route_notice(const struct nlmsghdr *m)
{
	const struct rtmsg *rt = NLMSG_DATA(m);

	return (struct net_notice){
		.index = (int)nl_u32(attribute(m, sizeof *rt, RTA_OIF)),
		.global = rt->rtm_table != RT_TABLE_MAIN && rt->rtm_table != RT_TABLE_LOCAL,
		.any = m->nlmsg_flags & NLM_F_REPLACE,
	};
}

static struct net_notice notice_of(const struct nlmsghdr *m)
{
	const uint16_t type = m->nlmsg_type;

	if (type == RTM_NEWLINK || type == RTM_DELLINK)
		return link_notice(m);
	if ((type == RTM_NEWADDR || type == RTM_DELADDR) &&
	    m->nlmsg_len >= NLMSG_SPACE(sizeof(struct ifaddrmsg)))
		return (struct net_notice){
			.index = (int)((const struct ifaddrmsg *)NLMSG_DATA(m))->ifa_index};
	if ((type == RTM_NEWROUTE || type == RTM_DELROUTE) &&
	    m->nlmsg_len >= NLMSG_SPACE(sizeof(struct rtmsg)))
		return route_notice(m);
	if (type == RTM_NEWNETCONF && m->nlmsg_len >= NLMSG_SPACE(sizeof(struct netconfmsg))) {
		int index = (int)nl_u32(attribute(m, sizeof(struct netconfmsg), NETCONFA_IFINDEX));

		return (struct net_notice){.index = MAX_OF(index, 0), .global = index < 0};
	}
	return (struct net_notice){.global = type == RTM_NEWRULE || type == RTM_DELRULE};
}

void net_monitor_read(int fd, void (*fn)(void *arg, const struct net_notice *n), void *arg)
{
	auto_free char *p = xmalloc(LIMIT_RULES_MESSAGE);

	for (unsigned i = 0; i < LIMIT_RULES_MESSAGES; i++) {
		ssize_t n = recv(fd, p, LIMIT_RULES_MESSAGE, MSG_DONTWAIT | MSG_TRUNC);

		if (n < 0 && errno != ENOBUFS)
			return;
		if (n < 0 || n > (ssize_t)LIMIT_RULES_MESSAGE) {
			fn(arg, &(struct net_notice){.any = true});
			continue;
		}
		for (const struct nlmsghdr *m = (const struct nlmsghdr *)p; NLMSG_OK(m, n);
		     m = NLMSG_NEXT(m, n)) {
			const struct net_notice notice = notice_of(m);

			fn(arg, &notice);
		}
	}
}
