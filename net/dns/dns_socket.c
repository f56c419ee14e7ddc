/*
 * Opens a container's DNS sockets and redirects port 53 to them.
 *
 * These calls block, so they run on the thread pool.
 */
#include <netinet/in.h>
#include <netinet/ip.h>
#include <netinet/udp.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>

/* These must follow libc's definitions of the address types. */
#include <linux/netfilter/nf_nat.h>
#include <linux/netfilter/xt_tcpudp.h>
#include <linux/netfilter_ipv4.h>
#include <linux/nsfs.h>

#include "base/log.h"
#include "net/dns/dns_server.h"
#include "net/kernel/netns.h"
#include "net/firewall/nft_batch.h"

#define DNS_ADDRESS 0x7f00000b /* 127.0.0.11 */
#define DNS_BACKLOG 16         /* listen backlog */
#define DNS_PORT 53
#define REDIRECT_TABLE "shoal_dns"
#define DOCKER_CHAIN "DOCKER_OUTPUT"

static int open_one(int type, int *ret_fd, struct err *e)
{
	struct sockaddr_in sin = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(DNS_ADDRESS)};
	auto_close int fd = socket(AF_INET, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	if (fd < 0 || bind(fd, (struct sockaddr *)&sin, sizeof(sin)) < 0 ||
	    (type == SOCK_STREAM && listen(fd, DNS_BACKLOG) < 0))
		return err_sys(e, "cannot open a socket at 127.0.0.11 in the container");
	*ret_fd = TAKE_FD(fd);
	return 0;
}

int dns_sockets_open(int netns_fd, int *ret_udp_fd, int *ret_tcp_fd, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	auto_close int udp = -1, tcp = -1;
	int rc = netns_enter(&visit, netns_fd, e);

	if (rc == 0)
		rc = open_one(SOCK_DGRAM, &udp, e);
	if (rc == 0)
		rc = open_one(SOCK_STREAM, &tcp, e);
	if (rc < 0)
		return rc;
	*ret_udp_fd = TAKE_FD(udp);
	*ret_tcp_fd = TAKE_FD(tcp);
	return 0;
}

static int port_of(int fd, uint16_t *ret, struct err *e)
{
	struct sockaddr_in sin = {0};
	socklen_t len = sizeof(sin);

	if (getsockname(fd, (struct sockaddr *)&sin, &len) < 0)
		return err_sys(e, "cannot get the port of the DNS server's socket");
	if (sin.sin_family != AF_INET || ntohl(sin.sin_addr.s_addr) != DNS_ADDRESS)
		return err_set(e, -EINVAL, "the DNS server's socket is not bound to 127.0.0.11");
	*ret = ntohs(sin.sin_port);
	return 0;
}

/* The offsets of the server's address and port in a packet. TCP has its ports where UDP does. */
struct direction {
	uint32_t address, port;
};

static const struct direction to_server = {offsetof(struct iphdr, daddr),
					   offsetof(struct udphdr, dest)};
static const struct direction from_server = {offsetof(struct iphdr, saddr),
					     offsetof(struct udphdr, source)};

/* Matches the server's address and, unless it is 0, the protocol. */
static void server_match(struct nl_batch *b, const struct direction *d, uint8_t protocol)
{
	const uint32_t address = htonl(DNS_ADDRESS);

	nft_expr_equal(b, NFT_PAYLOAD_NETWORK_HEADER, d->address, &address, sizeof address);
	if (protocol)
		nft_expr_equal(b, NFT_PAYLOAD_NETWORK_HEADER, offsetof(struct iphdr, protocol),
			       &protocol, sizeof protocol);
}

static void rewrite_add(struct nl_batch *b, const char *chain, const struct direction *d,
			uint8_t protocol, uint16_t from, uint16_t to)
{
	const uint16_t port = htons(from);

	nft_rule_begin(b, REDIRECT_TABLE, chain);
	server_match(b, d, protocol);
	nft_expr_equal(b, NFT_PAYLOAD_TRANSPORT_HEADER, d->port, &port, sizeof port);
	nft_expr_set_port(b, d->port, to);
	nft_rule_end(b);
}

static void translation_add(struct nl_batch *b, const char *chain, uint8_t protocol, uint16_t to)
{
	const uint16_t port = htons(DNS_PORT);

	nft_rule_begin(b, REDIRECT_TABLE, chain);
	server_match(b, &to_server, protocol);
	nft_expr_equal(b, NFT_PAYLOAD_TRANSPORT_HEADER, to_server.port, &port, sizeof port);
	nft_expr_dnat_port(b, to);
	nft_rule_end(b);
}

/*
 * Returns whether a container's user namespace owns the network namespace. Recent kernels allow no
 * rule there that writes to packets, so the redirect uses NAT, as Docker's does. Returns -errno if
 * it cannot tell.
 */
static int needs_nat(int netns_fd)
{
	auto_close int owner = ioctl(netns_fd, NS_GET_USERNS);
	struct stat theirs, ours;

	/* EPERM and ENOENT mean an owner above ours, or a kernel without user namespaces. */
	if (owner < 0 || fstat(owner, &theirs) < 0 || stat("/proc/self/ns/user", &ours) < 0)
		return errno == EPERM || errno == ENOENT ? 0 : -errno;
	return theirs.st_ino != ours.st_ino;
}

/*
 * Queries are rewritten after all other rules and responses before them, so the container's own
 * firewall, NAT and connection tracking see a server on port 53. One chain has the ports in its
 * name, by which a restarted daemon recognises a table that it can keep.
 */
static int redirect_install(int fd, bool exists, bool nat, uint16_t udp, uint16_t tcp,
			    struct err *e)
{
	auto_free char *queries = xasprintf("queries_%u_%u", udp, tcp);
	auto_batch b = NL_BATCH_INIT;
	int rc = exists ? nft_chain_exists(fd, REDIRECT_TABLE, queries) : 0;

	if (rc != 0)
		return rc < 0 ? err_code(e, rc, "cannot read the nftables rules") : 0;
	nft_batch_begin(&b);
	if (exists)
		nft_table_delete(&b, REDIRECT_TABLE);
	nft_table_add(&b, REDIRECT_TABLE);
	if (nat) { /* the container's own NAT rules come first */
		nft_chain_add(&b, REDIRECT_TABLE, queries,
			      &(struct nft_hook){"nat", NF_INET_LOCAL_OUT, NF_IP_PRI_NAT_DST + 1});
		translation_add(&b, queries, IPPROTO_UDP, udp);
		translation_add(&b, queries, IPPROTO_TCP, tcp);
		return nft_batch_commit(fd, &b, e);
	}
	nft_chain_add(&b, REDIRECT_TABLE, queries,
		      &(struct nft_hook){"filter", NF_INET_LOCAL_IN, NF_IP_PRI_CONNTRACK_HELPER});
	nft_chain_add(&b, REDIRECT_TABLE, "responses",
		      &(struct nft_hook){"filter", NF_INET_LOCAL_OUT, NF_IP_PRI_RAW_BEFORE_DEFRAG});
	rewrite_add(&b, queries, &to_server, IPPROTO_UDP, DNS_PORT, udp);
	rewrite_add(&b, queries, &to_server, IPPROTO_TCP, DNS_PORT, tcp);
	rewrite_add(&b, "responses", &from_server, IPPROTO_UDP, udp, DNS_PORT);
	rewrite_add(&b, "responses", &from_server, IPPROTO_TCP, tcp, DNS_PORT);
	return nft_batch_commit(fd, &b, e);
}

static void dnat_add(struct nl_batch *b, uint8_t protocol, uint16_t port, const char *match,
		     const void *info, size_t n)
{
	struct nf_nat_range2 to = {.flags = NF_NAT_RANGE_MAP_IPS | NF_NAT_RANGE_PROTO_SPECIFIED};

	to.min_addr.ip = to.max_addr.ip = htonl(DNS_ADDRESS);
	to.min_proto.all = to.max_proto.all = htons(port);
	nft_rule_begin(b, "nat", DOCKER_CHAIN);
	server_match(b, &to_server, protocol);
	nft_expr_xtables(b, "match", match, 0, info, n);
	nft_expr_xtables(b, "target", "DNAT", 2, &to, sizeof to);
	nft_rule_end_xtables(b, protocol);
}

/*
 * Adds Docker's NAT rules for 127.0.0.11 in the form that iptables reads. With port 53 they change
 * no packet, but the nodes of kind, k3d and k0s edit them to serve DNS on an address that their
 * pods can reach.
 */
static int docker_rules_install(int fd, uint16_t udp_port, uint16_t tcp_port, struct err *e)
{
	static const struct xt_tcp tcp = {.spts = {0, UINT16_MAX}, .dpts = {DNS_PORT, DNS_PORT}};
	static const struct xt_udp udp = {.spts = {0, UINT16_MAX}, .dpts = {DNS_PORT, DNS_PORT}};
	auto_batch b = NL_BATCH_INIT;

	nft_batch_begin(&b);
	nft_table_add(&b, "nat");
	nft_chain_add(&b, "nat", "OUTPUT",
		      &(struct nft_hook){"nat", NF_INET_LOCAL_OUT, NF_IP_PRI_NAT_DST});
	nft_chain_add(&b, "nat", DOCKER_CHAIN, NULL);
	nft_rule_begin(&b, "nat", "OUTPUT");
	server_match(&b, &to_server, 0);
	nft_expr_jump(&b, DOCKER_CHAIN);
	nft_rule_end(&b);
	dnat_add(&b, IPPROTO_TCP, tcp_port, "tcp", &tcp, sizeof tcp);
	dnat_add(&b, IPPROTO_UDP, udp_port, "udp", &udp, sizeof udp);
	return nft_batch_commit(fd, &b, e);
}

int dns_redirect(int netns_fd, int udp_fd, int tcp_fd, bool docker_rules, struct err *e)
{
	struct err optional = ERR_INIT;
	auto_close int fd = -1;
	uint16_t udp, tcp;
	bool exists, nat;
	int rc = port_of(udp_fd, &udp, e);

	if (rc == 0)
		rc = port_of(tcp_fd, &tcp, e);
	if (rc < 0 || (udp == DNS_PORT && tcp == DNS_PORT))
		return rc;
	rc = needs_nat(netns_fd);
	if (rc < 0)
		return err_code(e, rc,
				"cannot find the owner of the container's network namespace");
	nat = rc > 0;
	rc = nl_open(netns_fd, NETLINK_NETFILTER, &fd, e);
	if (rc < 0)
		return rc;
	rc = nft_table_exists(fd, REDIRECT_TABLE);
	if (rc < 0)
		return err_code(e, rc, "cannot read the container's nftables rules");
	exists = rc > 0;
	if (redirect_install(fd, exists, nat, udp, tcp, e) < 0)
		return err_wrap(e, "cannot redirect 127.0.0.11:53 to the container's DNS server");
	if (docker_rules && !exists &&
	    docker_rules_install(fd, nat ? udp : DNS_PORT, nat ? tcp : DNS_PORT, &optional) < 0)
		log_warn("a container lacks the iptables chain " DOCKER_CHAIN
			 ", which the nodes of kind and k3d need for DNS: %s; load the kernel "
			 "modules nft_compat, xt_nat and xt_tcpudp",
			 err_text(&optional));
	return 0;
}
