/*
 * The nftables rules of the HTTP proxy's paths. See path.h.
 *
 * They extend the routing mesh's chains, and exist only once a service has been routed.
 */
#include "net/balance/path.h"

#include <string.h>

#include "base/crypt/crypto.h"
#include "net/balance/mesh_link.h"
#include "net/bridge/conntrack.h"

#define PORT_MIN 1024
#define NODE_OF "& 0.0.63.255" /* applies MESH_NODE_MASK to an address */
#define TO_PATH "ip daddr " NET_PATH_RANGE
#define RESET "meta l4proto tcp reject with tcp reset"

struct net_path_end net_path_address(const char *task, uint32_t node)
{
	uint8_t h[SHA256_LEN];
	uint32_t low, port;

	crypto_sha256(task, strlen(task), h);
	low = (((uint32_t)h[1] << 8) & ~MESH_NODE_MASK) | (node & MESH_NODE_MASK);
	port = (uint32_t)h[2] << 16 | (uint32_t)h[3] << 8 | h[4];
	return (struct net_path_end){{AF_INET, {0, h[0], (uint8_t)(low >> 8), (uint8_t)low}},
				     (uint16_t)(PORT_MIN + port % (UINT16_MAX + 1 - PORT_MIN))};
}

/* One node in the text of rules. */
struct path_node {
	char own[NET_IP_TEXT];    /* the address of its mesh interface */
	char number[NET_IP_TEXT]; /* its number as an address */
};

static struct path_node path_node_of(const struct net_mesh *m)
{
	const struct net_ip own = net_mesh_pair(AF_INET, m->number, 0);
	const struct net_ip number = {AF_INET,
				      {0, 0, (uint8_t)(m->number >> 8), (uint8_t)m->number}};
	struct path_node node;

	net_ip_format(&own, node.own);
	net_ip_format(&number, node.number);
	return node;
}

/*
 * A closed path resets the connection, so that the proxy tries another task at once. The map is
 * read twice, because a packet that races with a commit may find nothing. Tasks see their gateway's
 * address, which is private like those of the proxies that applications trust by default.
 */
static void path_rules(const char *table, const struct net_mesh *m, struct buf *ret)
{
	const struct path_node node = path_node_of(m);

	buf_addf(ret,
		 "table %s {\n"
		 "map paths { type ipv4_addr . inet_service : ipv4_addr . inet_service; }\n"
		 "chain path_exit {\n"
		 "  dnat ip to ip daddr . tcp dport map @paths\n"
		 "  dnat ip to ip daddr . tcp dport map @paths\n"
		 "  " RESET "; drop; }\n"
		 "chain path_entry { meta skuid %u ip daddr " NODE_OF " == %s goto path_exit\n"
		 "  meta skuid %u accept\n"
		 "  " RESET "; drop; }\n}\n",
		 table, m->proxy_uid, node.number, m->proxy_uid);
	buf_addf(ret, "insert rule %s nat_output " TO_PATH " goto path_entry\n", table);
	buf_addf(ret, "insert rule %s mesh_request " TO_PATH " goto path_exit\n", table);
	buf_addf(ret, "insert rule %s translate_client " TO_PATH " accept\n", table);
	buf_addf(ret,
		 "add rule %s nat_postrouting ct status dnat ct original " TO_PATH " masquerade\n",
		 table);
	buf_addf(ret,
		 "add rule %s mark_reply ct original " TO_PATH
		 " ct original ip saddr != %s meta mark set 0x%x\n",
		 table, node.own, MARK_MESH);
}

static bool path_end_equal(const struct net_path_end *a, const struct net_path_end *b)
{
	return a->port == b->port && net_ip_equal(&a->ip, &b->ip);
}

void path_script(const char *tag, const struct net_mesh *m, bool whole,
		 const struct net_paths *paths, struct buf *ret)
{
	auto_free char *table = xasprintf("ip shoal_%s", tag);
	char address[NET_IP_TEXT], target[NET_IP_TEXT];

	if (whole)
		path_rules(table, m, ret);
	LIST_EACH (p, paths) {
		if (!whole && path_end_equal(&p->was, &p->is))
			continue;
		net_ip_format(&p->address.ip, address);
		if (!whole && p->was.ip.family)
			buf_addf(ret, "delete element %s paths { %s . %u }\n", table, address,
				 p->address.port);
		if (p->is.ip.family)
			buf_addf(ret, "add element %s paths { %s . %u : %s . %u }\n", table,
				 address, p->address.port, net_ip_format(&p->is.ip, target),
				 p->is.port);
	}
}

/*
 * Both directions find the other node by computing its pair address. A request must have the
 * address of the host's mesh interface as its source.
 */
void path_bridge_script(const char *table, const struct net_mesh *m, struct buf *ret)
{
	const struct path_node node = path_node_of(m);

	buf_addf(ret, "insert rule %s set_dest_mac " TO_PATH " ip saddr != %s drop\n", table,
		 node.own);
	buf_addf(ret,
		 "add rule %s set_dest_mac " TO_PATH " ether daddr set ip daddr " NODE_OF
		 " | %s map @nodes_ip accept\n",
		 table, node.own);
	buf_addf(ret,
		 "add rule %s set_dest_mac ip saddr " NET_PATH_RANGE
		 " ether daddr set ip daddr | %s map @nodes_ip accept\n",
		 table, node.number);
}

static int path_order(const void *pa, const void *pb)
{
	const struct net_path *a = pa, *b = pb;
	int order = net_ip_compare(&a->address.ip, &b->address.ip);

	return order ? order : a->address.port - b->address.port;
}

static bool flow_has_former_port(void *arg, const struct flow *f)
{
	const struct net_paths *paths = arg;
	const struct net_path key = {.address = {f->original_dst, f->port}};
	const struct net_path *p = bsearch(&key, paths->v, paths->n, sizeof key, path_order);

	return p && p->is.port != f->end_port;
}

int path_flows_forget(const struct net_paths *paths, bool whole, struct err *e)
{
	struct net_paths changed = {0};
	int rc;

	LIST_EACH (p, paths)
		if (p->is.port && (whole || (p->was.port && p->was.port != p->is.port)))
			*LIST_ADD(&changed) = *p;
	if (!changed.n)
		return 0;
	qsort(changed.v, changed.n, sizeof *changed.v, path_order);
	rc = conntrack_each(flow_has_former_port, &changed, e);
	free(changed.v);
	return rc;
}
