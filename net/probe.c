/*
 * Detects the kernel's network features, as declared in net/kernel/probe.h.
 *
 * Each feature is tried in a temporary namespace. The module list would show neither what is built
 * in nor what an enclosing container forbids. This file is above the kernel module because it runs
 * nftables transactions.
 */
#include "net/kernel/probe.h"

#include <linux/if_link.h>
#include <linux/rtnetlink.h>
#include <linux/veth.h>
#include <stdio.h>
#include <string.h>

#include "net/kernel/link.h"
#include "net/kernel/netns.h"
#include "net/firewall/nft.h"

/* `fill` adds the attributes that this kind of device requires, and may be NULL. */
static bool try_link(int nl, const char *kind, void (*fill)(struct nl_batch *))
{
	auto_batch b;

	nl_batch_init(&b);
	link_add_begin(&b, "create a test device", 0, "probe0");
	nl_nest(&b, IFLA_LINKINFO);
	nl_attr_str(&b, IFLA_INFO_KIND, kind);
	if (fill != NULL) {
		nl_nest(&b, IFLA_INFO_DATA);
		fill(&b);
		nl_unnest(&b);
	}
	nl_unnest(&b);
	nl_end(&b);
	return nl_send(nl, &b, NULL) == 0;
}

static void drop_link(int nl, const char *name)
{
	struct link l;

	if (link_get(nl, name, &l, NULL) == 0)
		(void)link_delete(nl, &l.index, 1, NULL);
}

static bool probe_link(int nl, const char *kind, void (*fill)(struct nl_batch *))
{
	bool ok = try_link(nl, kind, fill);

	drop_link(nl, "probe0");
	return ok;
}

static void fill_vxlan(struct nl_batch *b)
{
	nl_attr_u32(b, IFLA_VXLAN_ID, 1);
	nl_attr_u16(b, IFLA_VXLAN_PORT, 0xb512); /* 4789 in network byte order */
}

static void fill_veth(struct nl_batch *b)
{
	struct ifinfomsg ifi = {0};

	nl_nest(b, VETH_INFO_PEER);
	nl_raw(b, &ifi, sizeof(ifi));
	nl_attr_str(b, IFLA_IFNAME, "probe1");
	nl_unnest(b);
}

static void probe_links(int nl, struct net_features *f)
{
	f->bridge = probe_link(nl, "bridge", NULL);
	f->vxlan = probe_link(nl, "vxlan", fill_vxlan);
	f->veth = probe_link(nl, "veth", fill_veth);
}

static void probe_nft(struct net_features *f)
{
	f->nftables =
		nft_run("add table inet probe\n"
			"add set inet probe s { type ipv4_addr; flags interval; }\n"
			"add chain inet probe p { type nat hook postrouting priority srcnat; }\n"
			"add rule inet probe p ip saddr @s masquerade\n"
			"add chain inet probe o { type nat hook output priority -100; }\n"
			"add rule inet probe o ip daddr 192.0.2.1 dnat ip to 192.0.2.2\n",
			NULL) == 0;
	f->conntrack = f->nftables && nft_run("add chain inet probe f { type filter hook forward "
					      "priority 0; }\n"
					      "add rule inet probe f ct state established accept\n",
					      NULL) == 0;
}

static int probe_here(struct net_features *f, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	auto_close int nl = -1;
	int rc = netns_enter_new(&visit, e);

	if (rc == 0)
		rc = nl_open(-1, NETLINK_ROUTE, &nl, e);
	if (rc < 0)
		return rc;
	f->ipv6 = sysctl_read("ipv6/conf/all/disable_ipv6") >= 0;
	probe_links(nl, f);
	probe_nft(f);
	return 0;
}

int net_features_probe(const struct net_host *h, struct net_features *ret, struct err *e)
{
	struct net_features f = {0};
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = net_host_check(h, e);

	if (rc == 0)
		rc = probe_here(&f, e);
	if (rc == 0)
		rc = netns_enter(&visit, h->netns_fd, e);
	if (rc < 0)
		return err_wrap(e, "cannot detect the kernel's network features");
	f.ip_forward = net_forwards();
	*ret = f;
	return 0;
}

bool net_forwards(void)
{
	return sysctl_read("ipv4/ip_forward") > 0;
}

bool net_forwards6(void)
{
	return sysctl_read("ipv6/conf/all/forwarding") > 0;
}

const char *net_features_warning(const struct net_features *f, unsigned i)
{
	const struct {
		bool ok;
		const char *text;
	} all[] = {
		{f->bridge && f->veth, "WARNING: the kernel does not support bridge or veth "
				       "devices: only the host and none networks work"},
		{f->nftables, "WARNING: the kernel does not support nftables with NAT: containers "
			      "cannot reach external networks"},
		{f->conntrack,
		 "WARNING: the kernel does not support connection tracking in nftables"},
		{f->vxlan,
		 "WARNING: the kernel does not support VXLAN: overlay networks do not work"},
		{f->ipv6, "WARNING: the kernel does not support IPv6"},
		{f->ip_forward, "WARNING: IPv4 forwarding is disabled"},
	};

	for (size_t k = 0; k < ARRAY_LEN(all); k++)
		if (!all[k].ok && i-- == 0)
			return all[k].text;
	return NULL;
}
