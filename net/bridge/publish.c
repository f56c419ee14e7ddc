/*
 * Reserves published ports and maintains their nftables rules.
 *
 * A transaction that only adds elements is much cheaper than one that recreates chains, so that is
 * tried first.
 */
#include "net/bridge/publish.h"

#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "base/limits/network/network.h"
#include "base/mem.h"
#include "net/bridge/borrow.h"
#include "net/bridge/conntrack.h"
#include "net/bridge/ruleset.h"
#include "net/firewall/loopback6.h"
#include "net/firewall/nft.h"
#include "net/kernel/link.h"
#include "net/kernel/netns.h"
#include "net/kernel/probe.h"

static const char *const protocols[] = {"tcp", "udp", "sctp"};

const char *net_port_protocol_name(enum net_port_protocol protocol)
{
	return protocols[protocol];
}

static int bind_failed(const struct net_ip *ip, const struct net_port *p, int code, struct err *e)
{
	bool six = ip->family == AF_INET6;
	char text[NET_IP_TEXT];

	net_ip_format(ip, text);
	if (code == -EADDRINUSE)
		return err_set(e, code, "Bind for %s%s%s:%u failed: port is already allocated",
			       six ? "[" : "", text, six ? "]" : "", p->host_port);
	if (code == -EADDRNOTAVAIL)
		return err_set(e, code,
			       "cannot publish port %u/%s: %s is not an address of this host",
			       p->host_port, protocols[p->protocol], text);
	return err_code(e, code, "cannot publish port %u/%s", p->host_port, protocols[p->protocol]);
}

/*
 * Connections of the port's previous server stay in TIME_WAIT for a minute. SO_REUSEADDR gets past
 * them, and is then cleared so that no other socket can share the port.
 */
static int port_bind(int fd, const struct net_port *p, const struct sockaddr_storage *at,
		     socklen_t n)
{
	int rc = bind(fd, (const struct sockaddr *)at, n) < 0 ? -errno : 0;

	if (rc != -EADDRINUSE || p->protocol != NET_PORT_TCP || !p->host_port)
		return rc;
	(void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
	rc = bind(fd, (const struct sockaddr *)at, n) < 0 ? -errno : 0;
	(void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){0}, sizeof(int));
	return rc;
}

int net_port_hold(const struct net_host *h, struct net_port *p, int *ret_fd, struct err *e)
{
	static const int types[] = {SOCK_STREAM, SOCK_DGRAM, SOCK_STREAM};
	static const int numbers[] = {IPPROTO_TCP, IPPROTO_UDP, IPPROTO_SCTP};
	struct net_ip ip = p->host_ip.family ? p->host_ip : (struct net_ip){.family = AF_INET};
	auto_visit visit = NETNS_VISIT_INIT;
	auto_close int fd = -1;
	struct sockaddr_storage at;
	socklen_t n = net_ip_sockaddr(&ip, p->host_port, &at);
	int on = 1, rc = netns_enter(&visit, h->netns_fd, e);

	if (rc < 0)
		return rc;
	fd = socket(ip.family, types[p->protocol] | SOCK_CLOEXEC, numbers[p->protocol]);
	if (fd < 0 && p->protocol == NET_PORT_SCTP && p->host_port) {
		*ret_fd = -1;
		return 0;
	}
	if (fd < 0 || (ip.family == AF_INET6 &&
		       setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on) < 0))
		return err_sys(e, "cannot create a socket for a published %s port",
			       protocols[p->protocol]);
	/* Binding is enough to reserve the port; the socket does not listen. */
	rc = port_bind(fd, p, &at, n);
	if (rc < 0)
		return bind_failed(&ip, p, rc, e);
	if (getsockname(fd, (struct sockaddr *)&at, &n) < 0)
		return err_sys(e, "cannot publish a port");
	(void)net_ip_from_sockaddr((struct sockaddr *)&at, &ip, &p->host_port);
	*ret_fd = TAKE_FD(fd);
	return 0;
}

int ports_loopback_close(const char *device, struct err *e)
{
	int rc = link_ip4_switch(device, "route_localnet", false, e);

	return rc < 0 || !net_has_ipv6() ? rc : loopback6_allow(device, false, e);
}

/*
 * The bridges have route_localnet set, so that the host reaches published ports on 127.0.0.1. The
 * `localnet` chain stops anyone else from using that to reach the host's loopback (CVE-2020-8558),
 * and `dnat_in` keeps them from ports that are published only there.
 */
static void add_base(struct buf *s, const char *tag)
{
	static const char *const parts[][2] = {
		{"map", "ports { type inet_proto . inet_service : ipv4_addr . inet_service; }"},
		{"map", "ports6 { type inet_proto . inet_service : ipv6_addr . inet_service; }"},
		{"map", "ports_at { type ipv4_addr . inet_proto . inet_service : "
			"ipv4_addr . inet_service; }"},
		{"map", "ports_at6 { type ipv6_addr . inet_proto . inet_service : "
			"ipv6_addr . inet_service; }"},
		{"set", "attached4 { type ipv4_addr . ipv4_addr; flags interval; }"},
		{"set", "attached6 { type ipv6_addr . ipv6_addr; flags interval; }"},
		{"chain", "dnat_ports"},
		{"chain", "dnat_in { type nat hook prerouting priority dstnat; }"},
		{"chain", "dnat_out { type nat hook output priority -100; }"},
		{"chain", "dnat_post { type nat hook postrouting priority 90; }"},
		{"chain", "localnet { type filter hook prerouting priority raw; }"},
		{"chain", "loopback6_rewrite { type filter hook prerouting priority -90; }"},
		{"chain", "loopback6_restore { type filter hook input priority raw; }"},
	};
	static const char *const rules[] = {
		"dnat_ports dnat ip to ip daddr . meta l4proto . th dport map @ports_at",
		"dnat_ports dnat ip6 to ip6 daddr . meta l4proto . th dport map @ports_at6",
		"dnat_ports meta nfproto ipv4 dnat ip to meta l4proto . th dport map @ports",
		"dnat_ports ip6 saddr != fe80::/10 dnat ip6 to meta l4proto . th dport map @ports6",
		"dnat_in ip daddr 127.0.0.0/8 return",
		"dnat_in fib daddr type local jump dnat_ports",
		"dnat_out fib daddr type local jump dnat_ports",
		"dnat_post ip saddr 127.0.0.0/8 oifname @bridges ct status dnat masquerade",
		"dnat_post ip6 saddr ::1 oifname @bridges ct status dnat masquerade",
		"dnat_post ip saddr @subnets4 oifname @bridges ct status dnat masquerade",
		"dnat_post ip6 saddr @subnets6 oifname @bridges ct status dnat masquerade",
		"dnat_post ct status dnat ip daddr . ip saddr @attached4 masquerade",
		"dnat_post ct status dnat ip6 daddr . ip6 saddr @attached6 masquerade",
		"localnet iifname @bridges ip daddr 127.0.0.0/8 drop",
		"localnet ip saddr 127.0.0.0/8 iifname @borrowed drop",
		"localnet ip6 daddr ::1 iif != lo drop",
		("localnet ip6 daddr " LOOPBACK6_PLACEHOLDER " drop"),
		("loopback6_rewrite ip6 daddr ::1 iif != lo ip6 daddr set " LOOPBACK6_PLACEHOLDER),
		("loopback6_restore ip6 daddr " LOOPBACK6_PLACEHOLDER " ip6 daddr set ::1"),
	};

	for (size_t i = 0; i < ARRAY_LEN(parts); i++)
		buf_addf(s, "create %s inet shoal_%s %s\n", parts[i][0], tag, parts[i][1]);
	for (size_t i = 0; i < ARRAY_LEN(rules); i++)
		buf_addf(s, "add rule inet shoal_%s %s\n", tag, rules[i]);
}

static void add_element(struct buf *s, const char *verb, const char *tag, const struct net_port *p)
{
	bool one = !net_port_is_everywhere(p), six = p->to.family == AF_INET6;
	char at[NET_IP_TEXT], to[NET_IP_TEXT], subnet[NET_PREFIX_TEXT];

	net_ip_format(&p->to, to);
	buf_addf(s, "%s element inet shoal_%s ", verb, tag);
	if (p->attached.ip.family) {
		buf_addf(s, "attached%d { %s . %s }\n", six ? 6 : 4, to,
			 net_prefix_format(&p->attached, subnet));
		return;
	}
	if (!p->host_port) {
		buf_addf(s, "direct%d { %s . %s . %u }\n", six ? 6 : 4, to, protocols[p->protocol],
			 p->to_port);
		return;
	}
	buf_addf(s, "%s%s { %s%s%s . %u", one ? "ports_at" : "ports", six ? "6" : "",
		 one ? net_ip_format(&p->host_ip, at) : "", one ? " . " : "",
		 protocols[p->protocol], p->host_port);
	if (*verb != 'd')
		buf_addf(s, " : %s . %u", to, p->to_port);
	buf_adds(s, " }\n");
}

void nft_ports(struct buf *s, const char *tag, const struct net_port *v, size_t n)
{
	add_base(s, tag);
	for (size_t i = 0; i < n; i++)
		add_element(s, "add", tag, &v[i]);
}

static int run_elements(const char *verb, const char *tag, bool base, const struct net_port *v,
			size_t n, struct err *e)
{
	auto_buf s = BUF_INIT(LIMIT_NFT_SCRIPT);

	/* Another program may have just deleted the table. The agent restores the rest of it. */
	if (base)
		nft_base(&s, tag);
	if (base)
		add_base(&s, tag);
	for (size_t i = 0; i < n; i++)
		add_element(&s, verb, tag, &v[i]);
	if (buf_status(&s) < 0)
		return err_set(e, -EMSGSIZE, "too many ports for one nftables transaction");
	return nft_run(buf_text(&s), e);
}

/* Deletes the ports' UDP flows, which would otherwise keep their old destination. */
static int forget(int rc, const struct net_port *v, size_t n, struct err *e)
{
	return rc < 0 ? rc : conntrack_forget(v, n, e);
}

static bool translates(const struct net_port *v, size_t n, uint8_t family)
{
	for (size_t i = 0; i < n; i++)
		if (v[i].host_port && v[i].to.family == family)
			return true;
	return false;
}

/* Another thread has just created the chains, or a crash has left an element. */
static int ports_replace(const struct net_host *h, const struct net_port *v, size_t n,
			 struct err *e)
{
	int rc = net_ports_remove(h, v, n, e);

	if (rc == 0)
		rc = run_elements("add", h->tag, false, v, n, e);
	if (rc != -EEXIST)
		return rc;
	/* An attached subnet overlaps one that the container joined earlier. Do without it. */
	rc = 0;
	for (size_t i = 0; i < n && rc == 0; i++) {
		rc = run_elements("add", h->tag, false, &v[i], 1, e);
		if (rc == -EEXIST && v[i].attached.ip.family)
			rc = 0;
	}
	return rc;
}

int net_ports_add(const struct net_host *h, const char *bridge, const struct net_port *v, size_t n,
		  struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = net_host_check(h, e);

	if (rc == 0)
		rc = netns_enter(&visit, h->netns_fd, e);
	if (rc < 0 || n == 0)
		return rc;
	rc = run_elements("add", h->tag, false, v, n, e);
	if (rc == -ENOENT)
		rc = run_elements("add", h->tag, true, v, n, e);
	if (rc == -EEXIST)
		rc = ports_replace(h, v, n, e);
	if (rc == 0 && translates(v, n, AF_INET))
		rc = link_ip4_switch(bridge, "route_localnet", true, e);
	if (rc == 0 && translates(v, n, AF_INET6))
		rc = loopback6_allow(bridge, true, e);
	rc = forget(rc, v, n, e);
	return rc < 0 ? err_wrap(e, "cannot publish ports") : 0;
}

int net_ports_remove(const struct net_host *h, const struct net_port *v, size_t n, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = net_host_check(h, e);

	if (rc == 0)
		rc = netns_enter(&visit, h->netns_fd, e);
	if (rc < 0 || n == 0)
		return rc;
	rc = run_elements("delete", h->tag, false, v, n, e);
	if (rc != -ENOENT)
		return forget(rc, v, n, e);
	/* One element was missing, which failed the transaction. Delete them one at a time. */
	rc = 0;
	for (size_t i = 0; i < n && (rc == 0 || rc == -ENOENT); i++)
		rc = run_elements("delete", h->tag, false, &v[i], 1, e);
	return forget(rc == -ENOENT ? 0 : rc, v, n, e);
}

int net_flows_forget(const struct net_host *h, const struct net_ip *ips, size_t n, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = netns_enter(&visit, h->netns_fd, e);

	return rc < 0 ? rc : conntrack_forget_addresses(ips, n, e);
}
