/*
 * The packets with which nodes test their tunnels. See tunnel_probe.h.
 */
#include "net/overlay/tunnel_probe.h"

#include <linux/rtnetlink.h>
#include <netinet/in.h>
#include <netinet/udp.h>
#include <string.h>

#include "base/limits/network/tunnel.h"
#include "net/kernel/netns.h"
#include "net/kernel/raw_udp.h"
#include "net/overlay/segment.h"
#include "net/overlay/transit_private.h"

#define VXLAN_FLAGS 0x08000000u /* the VNI is valid (RFC 7348, section 5) */
#define SOURCE_PORT 49152       /* the first one that tunnels use */
#define IP_HEADER(family) ((family) == AF_INET ? 20u : 40u)

/* What follows the IP header. A full-size probe is padded with zeros. Never change this layout. */
struct probe_packet {
	struct udphdr udp;
	uint32_t vxlan_flags, vni;
	char to[ID_CLUSTER_LEN], from[ID_CLUSTER_LEN];
	uint8_t response, has_unknown;
	uint8_t from_ip[16], unknown[16];
};

static uint16_t data_port(const struct net_host *h)
{
	return h->vxlan_port ? h->vxlan_port : NET_VXLAN_PORT;
}

int tunnel_probe_open(const struct net_host *h, const char *node, const struct net_ip *ip,
		      bool encrypted, struct err *e)
{
	const size_t offset = offsetof(struct probe_packet, vni);
	struct probe_packet wanted = {.vni = htonl(TUNNEL_PROBE_VNI)};
	auto_close int transit = -1;
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = encrypted ? transit_netns_open(h, &transit, e) : 0;

	if (rc == 0)
		rc = netns_enter(&visit, encrypted ? transit : h->netns_fd, e);
	if (rc < 0)
		return rc;
	/* The match includes the start of the node's ID, so strangers cannot wake the daemon. */
	memcpy(wanted.to, node, strnlen(node, sizeof wanted.to));
	rc = raw_udp_open(ip, data_port(h), offset, (const char *)&wanted + offset);
	return rc < 0 ? err_code(e, rc, "cannot open a socket for tunnel tests") : rc;
}

void tunnel_probe_send(const struct net_host *h, int fd, const struct net_ip *to,
		       const struct tunnel_probe *p)
{
	const size_t header = IP_HEADER(to->family);
	const size_t n = MAX_OF((size_t)MIN_OF(p->size, LIMIT_TUNNEL_PROBE),
				header + sizeof(struct probe_packet)) -
			 header;
	auto_free struct probe_packet *packet = xcalloc(1, n);
	struct sockaddr_storage peer;
	socklen_t len = net_ip_sockaddr(to, 0, &peer);

	packet->udp.source = htons(SOURCE_PORT);
	packet->udp.dest = htons(data_port(h));
	packet->udp.len = htons((uint16_t)n);
	packet->vxlan_flags = htonl(VXLAN_FLAGS);
	packet->vni = htonl(TUNNEL_PROBE_VNI);
	packet->response = p->response;
	memcpy(packet->to, p->to, sizeof packet->to);
	memcpy(packet->from, p->from, sizeof packet->from);
	memcpy(packet->from_ip, p->from_ip.b, sizeof packet->from_ip);
	packet->has_unknown = p->unknown.family != 0;
	memcpy(packet->unknown, p->unknown.b, sizeof packet->unknown);
	(void)sendto(fd, packet, n, 0, (struct sockaddr *)&peer, len);
}

int tunnel_probe_parse(const uint8_t *bytes, size_t n, uint8_t family, struct tunnel_probe *ret)
{
	const size_t start = family == AF_INET && n ? 4u * (bytes[0] & 0xfu) : 0;
	struct probe_packet packet;

	if (n < start + sizeof packet || n - start + IP_HEADER(family) > LIMIT_TUNNEL_PROBE)
		return -EBADMSG;
	memcpy(&packet, bytes + start, sizeof packet);
	*ret = (struct tunnel_probe){.from_ip.family = family, .response = packet.response};
	if (n - start > sizeof packet)
		ret->size = (unsigned)(n - start) + IP_HEADER(family);
	memcpy(ret->to, packet.to, sizeof packet.to);
	memcpy(ret->from, packet.from, sizeof packet.from);
	memcpy(ret->from_ip.b, packet.from_ip, net_ip_size(family));
	if (packet.has_unknown) {
		ret->unknown.family = family;
		memcpy(ret->unknown.b, packet.unknown, net_ip_size(family));
	}
	return 0;
}

int tunnel_probe_receive(int fd, uint8_t family, struct tunnel_probe *ret)
{
	uint8_t bytes[LIMIT_TUNNEL_PROBE + 1];
	struct sockaddr_storage peer;
	socklen_t len = sizeof peer;
	ssize_t n = recvfrom(fd, bytes, sizeof bytes, 0, (struct sockaddr *)&peer, &len);
	int rc = n < 0 ? -EAGAIN : tunnel_probe_parse(bytes, (size_t)n, family, ret);
	uint16_t port;

	return rc < 0 ? rc : net_ip_from_sockaddr((struct sockaddr *)&peer, &ret->source, &port);
}

static int usage_take(void *arg, const struct nlmsghdr *m)
{
	const struct nlattr *a[IFLA_MAX + 1];
	struct rtnl_link_stats64 stats = {0};
	struct tunnel_usage *u = arg;

	if (!m || !nl_message(m, 0, sizeof(struct ifinfomsg), a, IFLA_MAX) || !a[IFLA_STATS64])
		return 0;
	memcpy(&stats, nl_data(a[IFLA_STATS64]), MIN_OF(nl_len(a[IFLA_STATS64]), sizeof stats));
	u->mtu = MAX_OF(u->mtu, nl_u32(a[IFLA_MTU]));
	u->packets += stats.tx_packets + stats.tx_errors + stats.tx_dropped;
	return 0;
}

void tunnel_usage_add(const struct net_host *h, const char *id, struct tunnel_usage *u)
{
	auto_segment seg = SEGMENT_INIT;
	auto_batch b = NL_BATCH_INIT;
	struct ifinfomsg ifi = {0};

	nl_begin(&b, "read a tunnel's counters", 0, RTM_GETLINK, 0, &ifi, sizeof ifi);
	nl_attr_str(&b, IFLA_IFNAME, OVERLAY_TUNNEL);
	nl_end(&b);
	if (segment_open(h, &(struct net_segment){.overlay = id}, &seg, NULL) == 0)
		(void)nl_get(seg.nl, &b, usage_take, u, NULL);
}
