/*
 * Reads back the load balancer's maps, which balance_script.h describes.
 *
 * The maps are read through netlink, because nft would first load every element and block
 * all other transactions meanwhile.
 */
#include "net/inspect.h"

#include <netinet/in.h>
#include <string.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "net/balance/balance_script.h"
#include "net/balance/mesh.h"
#include "net/kernel/netns.h"
#include "net/overlay/segment.h"

unsigned net_inspect_tunnel(int netns_fd)
{
	auto_close int nl = -1;
	struct link l;

	if (nl_open(netns_fd, NETLINK_ROUTE, &nl, NULL) < 0 ||
	    link_get(nl, OVERLAY_TUNNEL, &l, NULL) < 0)
		return 0;
	return l.flags & IFF_UP ? l.mtu : 0;
}

int net_inspect_sysctl(int netns_fd, const char *path)
{
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = netns_enter(&visit, netns_fd, NULL);

	return rc < 0 ? rc : sysctl_read(path);
}

void net_inspect_device(int netns_fd, const struct net_ip *ip, char ret[NET_IFNAME_MAX])
{
	auto_visit visit = NETNS_VISIT_INIT;
	struct net_link_addresses all = {0};

	*ret = '\0';
	if (netns_enter(&visit, netns_fd, NULL) == 0)
		(void)net_link_addresses(&all, NULL);
	LIST_EACH (a, &all)
		if (net_ip_equal(&a->ip, ip))
			memcpy(ret, a->device, NET_IFNAME_MAX);
	free(all.v);
}

struct maps {
	int nl;
	const char *table;
	uint8_t family; /* NFPROTO_* of the table */
	const struct net_service *service;
};

static void maps_begin(const struct maps *m, struct nl_batch *b, uint16_t message)
{
	const struct nfgenmsg head = {.nfgen_family = m->family};

	nl_begin(b, "read the load balancer's rules", 0, NFNL_SUBSYS_NFTABLES << 8 | message, 0,
		 &head, sizeof head);
}

static int response_note(void *arg, const struct nlmsghdr *message)
{
	*(bool *)arg = message != NULL;
	return 0;
}

static int chain_check(const struct maps *m, const char *chain, struct err *e)
{
	bool found = false;
	auto_batch b = NL_BATCH_INIT;
	int rc;

	maps_begin(m, &b, NFT_MSG_GETRULE);
	nl_attr_str(&b, NFTA_RULE_TABLE, m->table);
	nl_attr_str(&b, NFTA_RULE_CHAIN, chain);
	nl_end(&b);
	rc = nl_dump(m->nl, &b, response_note, &found, e);
	if (rc < 0 || found)
		return rc;
	return err_set(e, -ESTALE, "the rules of nftables table %s are missing", m->table);
}

static int key_check(const struct maps *m, const char *map, const void *key, size_t size,
		     struct err *e)
{
	bool found = false;
	auto_batch b = NL_BATCH_INIT;
	int rc;

	maps_begin(m, &b, NFT_MSG_GETSETELEM);
	nl_attr_str(&b, NFTA_SET_ELEM_LIST_TABLE, m->table);
	nl_attr_str(&b, NFTA_SET_ELEM_LIST_SET, map);
	nl_nest(&b, NFTA_SET_ELEM_LIST_ELEMENTS);
	nl_nest(&b, NFTA_LIST_ELEM);
	nl_nest(&b, NFTA_SET_ELEM_KEY);
	nl_attr(&b, NFTA_DATA_VALUE, key, size);
	nl_unnest(&b);
	nl_unnest(&b);
	nl_unnest(&b);
	nl_end(&b);
	rc = nl_get(m->nl, &b, response_note, &found, e);
	return rc == -ENOENT
		       ? err_set(e, -ESTALE, "nftables map %s has no entry for the service", map)
		       : rc;
}

/* The backends' shares change at any time, so only the presence of the first one is checked. */
static int pool_check(const struct maps *m, uint32_t kind, struct err *e)
{
	const uint32_t share[2] = {kind + m->service->number, 0};
	int rc = key_check(m, "ways", share, sizeof *share, e);

	return rc < 0 || kind == MARK_NODES ? rc : key_check(m, "shares", share, sizeof share, e);
}

/* Each field of a concatenated key is padded to four bytes. */
static int mesh_port_check(const struct maps *m, const struct net_service_port *p,
			   const struct net_ip *at, struct err *e)
{
	static const uint8_t numbers[] = {IPPROTO_TCP, IPPROTO_UDP, IPPROTO_SCTP};
	const uint8_t port[8] = {numbers[p->protocol], [4] = (uint8_t)(p->published >> 8),
				 (uint8_t)p->published};
	const struct net_service *s = m->service;
	const struct net_prefix *on = at ? net_service_port_at(s, p, at) : NULL;
	size_t size = on && on->len ? net_ip_size(at->family) : 0;
	uint8_t key[sizeof at->b + sizeof port];
	int rc = key_check(m, "exits", port, sizeof port, e);

	if (rc == 0)
		rc = key_check(m, "targets", port, sizeof port, e);
	if (rc < 0 || !at)
		return rc;
	memcpy(key, at->b, size);
	memcpy(key + size, port, sizeof port);
	rc = key_check(m, size ? "ports_on" : "ports", key, size + sizeof port, e);
	return rc < 0 || !s->nodes.n ? rc : pool_check(m, MARK_NODES, e);
}

int net_inspect_service(const struct net_host *h, int netns_fd, const struct net_service *s,
			const struct net_service_port *port, const struct net_ip *at, struct err *e)
{
	const char *mesh_chain = at ? "published_ports" : "exit_node";
	auto_free char *table = xasprintf("shoal_%s", h->tag);
	auto_close int nl = -1;
	int rc = nl_open(netns_fd, NETLINK_NETFILTER, &nl, e);
	struct maps m = {.nl = nl,
			 .table = table,
			 .family = s->family == AF_INET6 ? NFPROTO_IPV6 : NFPROTO_IPV4,
			 .service = s};

	if (rc == 0)
		rc = chain_check(&m, port ? mesh_chain : "prerouting", e);
	if (rc == 0)
		rc = port ? mesh_port_check(&m, port, at, e)
			  : key_check(&m, "vips", s->vip.b, net_ip_size(s->family), e);
	return rc < 0 || !s->tasks.n ? rc : pool_check(&m, MARK_TASKS, e);
}

int net_inspect_pair(const struct net_host *h, int netns_fd, const struct net_ip *pair,
		     struct err *e)
{
	const char *map = pair->family == AF_INET6 ? "nodes_ip6" : "nodes_ip";
	auto_free char *table = xasprintf("shoal_%s", h->tag);
	auto_close int nl = -1;
	int rc = nl_open(netns_fd, NETLINK_NETFILTER, &nl, e);
	const struct maps m = {.nl = nl, .table = table, .family = NFPROTO_BRIDGE};

	if (rc == 0)
		rc = key_check(&m, map, pair->b, net_ip_size(pair->family), e);
	return rc == -ESTALE
		       ? err_set(e, rc, "nftables map %s has no entry for the return path", map)
		       : rc;
}
