/*
 * Reads back the load balancer's maps, which balance_script.h describes.
 *
 * The maps are read through netlink, because libnftables would first load every element and block
 * all other transactions meanwhile.
 */
#include "net/inspect.h"

#include <netinet/in.h>
#include <string.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "net/balance/balance_script.h"
#include "net/kernel/netns.h"
#include "net/overlay/segment.h"

int net_inspect(int netns_fd, uint8_t family, struct net_inspection *ret, struct err *e)
{
	const char *forwarding =
		family == AF_INET6 ? "ipv6/conf/all/forwarding" : "ipv4/ip_forward";
	auto_visit visit = NETNS_VISIT_INIT;
	auto_close int nl = -1;
	struct link tunnel;
	int rc = netns_enter(&visit, netns_fd, e);

	if (rc == 0)
		rc = nl_open(-1, NETLINK_ROUTE, &nl, e);
	if (rc < 0)
		return rc;
	*ret = (struct net_inspection){.forwards = sysctl_read(forwarding) > 0,
				       .flows = sysctl_read("netfilter/nf_conntrack_count"),
				       .flows_max = sysctl_read("netfilter/nf_conntrack_max")};
	if (link_get(nl, OVERLAY_TUNNEL, &tunnel, NULL) == 0 && (tunnel.flags & IFF_UP))
		ret->mtu = tunnel.mtu;
	return 0;
}

struct maps {
	int nl;
	const char *table;
	uint8_t family; /* NFPROTO_* of the table */
	const struct net_service *service;
	uint32_t mark;                 /* of the pool whose shares are being read */
	LIST_OF(struct net_ip) shares; /* indexed by share number; family 0: missing */
};

static void maps_begin(const struct maps *m, struct nl_batch *b, uint16_t message)
{
	const struct nfgenmsg head = {.nfgen_family = m->family};

	nl_batch_init(b);
	nl_begin(b, "read the load balancer's rules", 0, NFNL_SUBSYS_NFTABLES << 8 | message, 0,
		 &head, sizeof head);
}

static void elements_begin(const struct maps *m, struct nl_batch *b, const char *map)
{
	maps_begin(m, b, NFT_MSG_GETSETELEM);
	nl_attr_str(b, NFTA_SET_ELEM_LIST_TABLE, m->table);
	nl_attr_str(b, NFTA_SET_ELEM_LIST_SET, map);
}

static int answer_note(void *arg, const struct nlmsghdr *message)
{
	*(bool *)arg = message != NULL;
	return 0;
}

static int chain_check(const struct maps *m, const char *chain, struct err *e)
{
	bool found = false;
	auto_batch b = {0};
	int rc;

	maps_begin(m, &b, NFT_MSG_GETRULE);
	nl_attr_str(&b, NFTA_RULE_TABLE, m->table);
	nl_attr_str(&b, NFTA_RULE_CHAIN, chain);
	nl_end(&b);
	rc = nl_dump(m->nl, &b, answer_note, &found, e);
	if (rc < 0 || found)
		return rc;
	return err_set(e, -ESTALE, "the rules of nftables table %s are missing", m->table);
}

static int key_check(const struct maps *m, const char *map, const void *key, size_t size,
		     struct err *e)
{
	bool found = false;
	auto_batch b = {0};
	int rc;

	elements_begin(m, &b, map);
	nl_nest(&b, NFTA_SET_ELEM_LIST_ELEMENTS);
	nl_nest(&b, NFTA_LIST_ELEM);
	nl_nest(&b, NFTA_SET_ELEM_KEY);
	nl_attr(&b, NFTA_DATA_VALUE, key, size);
	nl_unnest(&b);
	nl_unnest(&b);
	nl_unnest(&b);
	nl_end(&b);
	rc = nl_get(m->nl, &b, answer_note, &found, e);
	return rc == -ENOENT
		       ? err_set(e, -ESTALE, "nftables map %s has no entry for the service", map)
		       : rc;
}

/* Returns the value of an element's key or data, or NULL if it has none. */
static const struct nlattr *element_part(const struct nlattr *element, unsigned type)
{
	const struct nlattr *parts[NFTA_SET_ELEM_MAX + 1], *data[NFTA_DATA_MAX + 1];

	nl_parse(nl_data(element), nl_len(element), parts, NFTA_SET_ELEM_MAX);
	if (!parts[type])
		return NULL;
	nl_parse(nl_data(parts[type]), nl_len(parts[type]), data, NFTA_DATA_MAX);
	return data[NFTA_DATA_VALUE];
}

static void share_note(struct maps *m, const struct nlattr *element)
{
	const struct nlattr *key = element_part(element, NFTA_SET_ELEM_KEY);
	uint32_t words[2]; /* the mark and the share number */

	if (!key || nl_len(key) != sizeof words)
		return;
	memcpy(words, nl_data(key), sizeof words);
	if (words[0] == m->mark && words[1] < m->shares.n)
		m->shares.v[words[1]] = nl_ip(element_part(element, NFTA_SET_ELEM_DATA));
}

static int shares_note(void *arg, const struct nlmsghdr *message)
{
	const size_t head = NLMSG_SPACE(sizeof(struct nfgenmsg));
	const struct nlattr *a[NFTA_SET_ELEM_LIST_MAX + 1], *list;

	if (!message || message->nlmsg_len < head)
		return 0;
	nl_parse((const char *)message + head, message->nlmsg_len - head, a,
		 NFTA_SET_ELEM_LIST_MAX);
	list = a[NFTA_SET_ELEM_LIST_ELEMENTS];
	for (size_t at = 0; list && at + NLA_HDRLEN <= nl_len(list);) {
		const struct nlattr *element = (const void *)((const char *)nl_data(list) + at);

		if (element->nla_len < NLA_HDRLEN || at + element->nla_len > nl_len(list))
			break;
		share_note(arg, element);
		at += NLA_ALIGN(element->nla_len);
	}
	return 0;
}

static int pool_check(struct maps *m, uint32_t kind, const struct net_backends *ends, struct err *e)
{
	auto_free uint32_t *wanted = net_shares(ends, m->service->by_source, &m->shares.n);
	char text[NET_IP_TEXT];
	auto_batch b = {0};
	int rc;

	m->mark = kind + m->service->number;
	m->shares.v = xcalloc(m->shares.n + 1, sizeof *m->shares.v);
	elements_begin(m, &b, "shares");
	nl_end(&b);
	rc = nl_dump(m->nl, &b, shares_note, m, e);
	for (size_t i = 0; i < m->shares.n && rc == 0; i++) {
		const struct net_backend *end = &ends->v[wanted[i]];

		if (!(kind == MARK_NODES && end->here) && !net_ip_equal(&end->ip, &m->shares.v[i]))
			rc = err_set(e, -ESTALE, "nftables map shares has no entry for %s",
				     net_ip_format(&end->ip, text));
	}
	free(TAKE_PTR(m->shares.v));
	return rc < 0 ? rc : key_check(m, "ways", &m->mark, sizeof m->mark, e);
}

/* Each field of a concatenated key is padded to four bytes. */
static int mesh_port_check(struct maps *m, const struct net_service_port *p,
			   const struct net_ip *at, struct err *e)
{
	static const uint8_t numbers[] = {IPPROTO_TCP, IPPROTO_UDP, IPPROTO_SCTP};
	const uint8_t port[8] = {numbers[p->protocol], [4] = (uint8_t)(p->published >> 8),
				 (uint8_t)p->published};
	const struct net_service *s = m->service;
	size_t size = at && s->on.n && s->on.v[0].len ? net_ip_size(at->family) : 0;
	uint8_t key[sizeof at->b + sizeof port];
	int rc = key_check(m, "exits", port, sizeof port, e);

	if (rc == 0)
		rc = key_check(m, "targets", port, sizeof port, e);
	if (rc < 0 || !at)
		return rc;
	memcpy(key, at->b, size);
	memcpy(key + size, port, sizeof port);
	rc = key_check(m, size ? "ports_on" : "ports", key, size + sizeof port, e);
	return rc < 0 ? rc : pool_check(m, MARK_NODES, &s->nodes, e);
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
	return rc < 0 || !s->tasks.n ? rc : pool_check(&m, MARK_TASKS, &s->tasks, e);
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
