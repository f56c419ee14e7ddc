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
#include "net/bridge/port_claim.h"
#include "net/bridge/ruleset.h"
#include "net/firewall/admission.h"
#include "net/firewall/loopback6.h"
#include "net/firewall/nft.h"
#include "net/kernel/link.h"
#include "net/kernel/netns.h"
#include "net/kernel/probe.h"

static const char *const protocols[] = {"tcp", "udp", "sctp"};
static const int protocol_numbers[] = {IPPROTO_TCP, IPPROTO_UDP, IPPROTO_SCTP};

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

static int port_hold(const struct net_host *h, struct net_port *p, bool freebind, int *ret_fd,
		     struct err *e)
{
	static const int types[] = {SOCK_STREAM, SOCK_DGRAM, SOCK_STREAM};
	struct net_ip ip = p->host_ip.family ? p->host_ip : (struct net_ip){.family = AF_INET};
	auto_visit visit = NETNS_VISIT_INIT;
	auto_close int fd = -1;
	struct sockaddr_storage at;
	socklen_t n = net_ip_sockaddr(&ip, p->host_port, &at);
	int on = 1, rc = netns_enter(&visit, h->netns_fd, e);

	if (rc < 0)
		return rc;
	fd = socket(ip.family, types[p->protocol] | SOCK_CLOEXEC, protocol_numbers[p->protocol]);
	if (fd < 0 && p->protocol == NET_PORT_SCTP && p->host_port) {
		*ret_fd = -1;
		return 0;
	}
	if (fd < 0 || (ip.family == AF_INET6 &&
		       setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on) < 0))
		return err_sys(e, "cannot create a socket for a published %s port",
			       protocols[p->protocol]);
	if (freebind)
		(void)setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &on, sizeof on);
	/* Binding is enough to reserve the port; the socket does not listen. */
	rc = port_bind(fd, p, &at, n);
	if (rc < 0)
		return bind_failed(&ip, p, rc, e);
	if (getsockname(fd, (struct sockaddr *)&at, &n) < 0)
		return err_sys(e, "cannot publish a port");
	(void)net_ip_from_sockaddr((struct sockaddr *)&at, &ip, &p->host_port);
	if (port_is_claimed(h, p))
		return bind_failed(&ip, p, -EADDRINUSE, e);
	*ret_fd = TAKE_FD(fd);
	return 0;
}

int net_port_hold(const struct net_host *h, struct net_port *p, int *ret_fd, struct err *e)
{
	return port_hold(h, p, false, ret_fd, e);
}

int net_port_hold_again(const struct net_host *h, struct net_port *p, int *ret_fd, struct err *e)
{
	return port_hold(h, p, true, ret_fd, e);
}

int ports_loopback_close(const char *device, struct err *e)
{
	int rc = link_ip4_switch(device, "route_localnet", false, e);

	return rc < 0 || !net_has_ipv6() ? rc : loopback6_allow(device, false, e);
}

/*
 * Keeps a connection from `dnat_ports` until it is admitted. Kernels before 6.5 cannot test whether
 * a map has a key, so each map has a set of its keys.
 */
static void add_admission(struct buf *s, const char *tag)
{
	buf_addf(s,
		 "table inet shoal_%s {\n"
		 "set ports_keys { type inet_proto . inet_service; }\n"
		 "set ports6_keys { type inet_proto . inet_service; }\n"
		 "set ports_at_keys { type ipv4_addr . inet_proto . inet_service; }\n"
		 "set ports_at6_keys { type ipv6_addr . inet_proto . inet_service; }\n"
		 "chain unadmitted {\n"
		 "  ip daddr . meta l4proto . th dport @ports_at_keys " ADMISSION_REQUEST "\n"
		 "  ip6 daddr . meta l4proto . th dport @ports_at6_keys " ADMISSION_REQUEST "\n"
		 "  meta nfproto ipv4 meta l4proto . th dport @ports_keys " ADMISSION_REQUEST "\n"
		 "  ip6 saddr != fe80::/10 meta l4proto . th dport @ports6_keys " ADMISSION_REQUEST
		 "; }\n"
		 "chain dnat_in { ",
		 tag);
	admission_match(s);
	buf_adds(s, " fib daddr type local goto unadmitted; }\n}\n");
}

/*
 * The bridges have route_localnet set, so that the host reaches published ports on 127.0.0.1. The
 * `localnet` chain stops anyone else from using that to reach the host's loopback (CVE-2020-8558),
 * and `dnat_in` keeps them from ports that are published only there.
 */
static void add_base(struct buf *s, const struct net_host *h)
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
		buf_addf(s, "create %s inet shoal_%s %s\n", parts[i][0], h->tag, parts[i][1]);
	if (h->firewalled)
		add_admission(s, h->tag);
	for (size_t i = 0; i < ARRAY_LEN(rules); i++)
		buf_addf(s, "add rule inet shoal_%s %s\n", h->tag, rules[i]);
}

enum port_set { SET_PORTS, SET_PORTS_AT, SET_DIRECT, SET_ATTACHED, PORT_SETS };

static enum port_set port_set_of(const struct net_port *p)
{
	if (p->attached.ip.family)
		return SET_ATTACHED;
	if (!p->host_port)
		return SET_DIRECT;
	return net_port_is_everywhere(p) ? SET_PORTS : SET_PORTS_AT;
}

static void add_element(struct buf *s, const struct net_port *p, bool with_value)
{
	const enum port_set set = port_set_of(p);
	char at[NET_IP_TEXT], to[NET_IP_TEXT], subnet[NET_PREFIX_TEXT];

	net_ip_format(&p->to, to);
	if (set == SET_ATTACHED) {
		buf_addf(s, "%s . %s", to, net_prefix_format(&p->attached, subnet));
		return;
	}
	if (set == SET_DIRECT) {
		buf_addf(s, "%s . %d . %u", to, protocol_numbers[p->protocol], p->to_port);
		return;
	}
	if (set == SET_PORTS_AT)
		buf_addf(s, "%s . ", net_ip_format(&p->host_ip, at));
	/* nft would read /etc/protocols again for each name. */
	buf_addf(s, "%d . %u", protocol_numbers[p->protocol], p->host_port);
	if (with_value)
		buf_addf(s, " : %s . %u", to, p->to_port);
}

/* Writes one command for each set, which nft handles much faster than one for each element. */
static void add_commands(struct buf *s, bool adds, const char *tag, bool keys,
			 const struct net_port *v, size_t n)
{
	static const char *const names[PORT_SETS * 2] = {"ports",     "ports6",   "ports_at",
							 "ports_at6", "direct4",  "direct6",
							 "attached4", "attached6"};

	for (unsigned set = 0; set < (keys ? SET_DIRECT : PORT_SETS) * 2u; set++) {
		bool begun = false;

		for (size_t i = 0; i < n; i++) {
			if (port_set_of(&v[i]) * 2 + (v[i].to.family == AF_INET6) != set)
				continue;
			if (begun)
				buf_adds(s, ",\n");
			else
				buf_addf(s, "%s element inet shoal_%s %s%s { ",
					 adds ? "add" : "delete", tag, names[set],
					 keys ? "_keys" : "");
			add_element(s, &v[i], adds && !keys);
			begun = true;
		}
		if (begun)
			buf_adds(s, " }\n");
	}
}

static void add_elements(struct buf *s, bool adds, const struct net_host *h,
			 const struct net_port *v, size_t n)
{
	add_commands(s, adds, h->tag, false, v, n);
	if (h->firewalled)
		add_commands(s, adds, h->tag, true, v, n);
}

void nft_ports(struct buf *s, const struct net_host *h, const struct net_port *v, size_t n)
{
	add_base(s, h);
	add_elements(s, true, h, v, n);
}

/* The parts of a transaction, in their order. */
enum { RUN_BASE = 1 << 0, RUN_ADD = 1 << 1, RUN_DELETE = 1 << 2 };

static int run_elements(unsigned parts, const struct net_host *h, const struct net_port *v,
			size_t n, struct err *e)
{
	auto_buf s = BUF_INIT(LIMIT_NFT_SCRIPT + 2 * n * NFT_PORT_BYTES);

	/* Another program may have just deleted the table. The agent restores the rest of it. */
	if (parts & RUN_BASE) {
		nft_base(&s, h->tag);
		add_base(&s, h);
	}
	if (parts & RUN_ADD)
		add_elements(&s, true, h, v, n);
	if (parts & RUN_DELETE)
		add_elements(&s, false, h, v, n);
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

/*
 * Deletes those of the elements that exist. A missing one fails a transaction, unless that adds it
 * first. This fails in turn if a key has another value, which bisection then finds.
 */
static int elements_delete(const struct net_host *h, const struct net_port *v, size_t n,
			   struct err *e)
{
	size_t count = n;

	while (n > 0) {
		int rc = run_elements(RUN_DELETE, h, v, count, e);

		if (rc < 0 && rc != -ENOENT)
			return rc;
		if (rc < 0 && count > 1 && run_elements(RUN_ADD | RUN_DELETE, h, v, count, e) < 0) {
			bool in_maps = translates(v, n, AF_INET) || translates(v, n, AF_INET6);
			auto_free char *list = xasprintf("list chain inet shoal_%s %s\n", h->tag,
							 in_maps ? "dnat_in" : "forward");
			auto_buf listing = BUF_INIT(LIMIT_NFT_SCRIPT);

			if (nft_request(list, 0, &listing, NULL) ==
			    -ENOENT) /* the sets are gone too */
				return 0;
			count /= 2;
			continue;
		}
		v += count;
		n -= count;
		count = MIN_OF(2 * count, n);
	}
	return 0;
}

/* Another thread has just created the chains, or a crash has left an element. */
static int ports_replace(const struct net_host *h, const struct net_port *v, size_t n,
			 struct err *e)
{
	int rc = elements_delete(h, v, n, e);

	for (size_t i = 0, end; i < n && rc == 0; i = end) {
		bool attached = port_set_of(&v[i]) == SET_ATTACHED;

		end = i + 1;
		while (!attached && end < n && port_set_of(&v[end]) != SET_ATTACHED)
			end++;
		rc = run_elements(RUN_ADD, h, v + i, end - i, e);
		/* Do without a subnet that overlaps one that the container joined earlier. */
		if (rc == -EEXIST && attached)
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
	rc = run_elements(RUN_ADD, h, v, n, e);
	if (rc == -ENOENT)
		rc = run_elements(RUN_BASE | RUN_ADD, h, v, n, e);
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
	return forget(elements_delete(h, v, n, e), v, n, e);
}

int net_flows_forget(const struct net_host *h, const struct net_ip *ips, size_t n, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = netns_enter(&visit, h->netns_fd, e);

	return rc < 0 ? rc : conntrack_forget_addresses(ips, n, e);
}
