/*
 * Lists and deletes connection tracking entries through ctnetlink.
 *
 * Each listing scans the kernel's whole hash table, which all namespaces share. That takes
 * milliseconds even if nothing is found, and each entry that is copied out adds microseconds.
 */
#include "net/bridge/conntrack.h"

#include <limits.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <netinet/in.h>
#include <string.h>

#include "base/mem.h"
#include "net/kernel/netlink.h"
#include "net/kernel/netns.h"
#include "net/kernel/policy.h"

#define MESSAGE(type) (uint16_t)(NFNL_SUBSYS_CTNETLINK << 8 | (type))
#define INNER_MAX 4 /* the highest nested attribute type that is used */
/* These select parts of a tuple in a CTA_FILTER (Linux 5.8). No public header defines them. */
#define FILTER_IP_SRC 1u
#define FILTER_PROTO_NUM 8u
#define FEW_FLOWS 2000 /* copying this many entries costs about as much as a second scan */

struct walk {
	bool (*fn)(void *arg, const struct flow *f);
	void *arg;
	int fd; /* socket for the deletions; the dump uses another */
	struct nl_batch gone;
};

/* Returns a nested attribute, or NULL if it or `outer` is absent. */
static const struct nlattr *inner(const struct nlattr *outer, unsigned type)
{
	const struct nlattr *a[INNER_MAX + 1];

	nl_nested(outer, a, INNER_MAX);
	return a[type];
}

static bool flow_read(const struct nlattr *const *a, bool v6, struct flow *ret)
{
	const struct nlattr *proto = inner(a[CTA_TUPLE_ORIG], CTA_TUPLE_PROTO);
	const struct nlattr *tcp = inner(a[CTA_PROTOINFO], CTA_PROTOINFO_TCP);
	uint8_t number = nl_u8(inner(proto, CTA_PROTO_NUM));
	uint32_t status = ntohl(nl_u32(a[CTA_STATUS]));

	*ret = (struct flow){
		.protocol = number == IPPROTO_TCP   ? NET_PORT_TCP
			    : number == IPPROTO_UDP ? NET_PORT_UDP
						    : NET_PORT_SCTP,
		.from = nl_ip(inner(inner(a[CTA_TUPLE_ORIG], CTA_TUPLE_IP),
				    v6 ? CTA_IP_V6_SRC : CTA_IP_V4_SRC)),
		.original_dst = nl_ip(inner(inner(a[CTA_TUPLE_ORIG], CTA_TUPLE_IP),
					    v6 ? CTA_IP_V6_DST : CTA_IP_V4_DST)),
		.port = ntohs(nl_u16(inner(proto, CTA_PROTO_DST_PORT))),
		.end = nl_ip(inner(inner(a[CTA_TUPLE_REPLY], CTA_TUPLE_IP),
				   v6 ? CTA_IP_V6_SRC : CTA_IP_V4_SRC)),
		.end_port = ntohs(nl_u16(
			inner(inner(a[CTA_TUPLE_REPLY], CTA_TUPLE_PROTO), CTA_PROTO_SRC_PORT))),
		.snat = status & IPS_SRC_NAT,
		.dnat = status & IPS_DST_NAT,
		.answered = status & IPS_SEEN_REPLY,
		.ended = nl_u8(inner(tcp, CTA_PROTOINFO_TCP_STATE)) > TCP_CONNTRACK_ESTABLISHED,
	};
	return number == IPPROTO_TCP || number == IPPROTO_UDP || number == IPPROTO_SCTP;
}

static int flow_seen(void *arg, const struct nlmsghdr *m)
{
	/* The ID keeps us from deleting a newer connection with the same tuple. */
	static const int naming[] = {CTA_TUPLE_ORIG, CTA_ZONE, CTA_ID};
	const struct nlattr *a[CTA_MAX + 1];
	const struct nfgenmsg *g = nl_message(m, 0, sizeof *g, a, CTA_MAX);
	struct walk *w = arg;
	struct flow f;

	/* A restarted dump is harmless, because deleting an entry twice is tolerated. */
	if (!g)
		return 0;
	if (!flow_read(a, g->nfgen_family == AF_INET6, &f) || !w->fn(w->arg, &f))
		return 0;
	nl_begin(&w->gone, "delete a connection tracking entry", ENOENT,
		 MESSAGE(IPCTNL_MSG_CT_DELETE), 0, g, sizeof *g);
	for (size_t i = 0; i < ARRAY_LEN(naming); i++) {
		const struct nlattr *x = a[naming[i]];

		if (x)
			nl_attr(&w->gone, x->nla_type, nl_data(x), nl_len(x));
	}
	nl_end(&w->gone);
	return nl_send_if_full(w->fd, &w->gone, NULL);
}

/* The flows that the kernel is asked to list. An older kernel may list more. */
struct filter {
	uint8_t family;
	const struct net_ip *source; /* an IPv4 address, or NULL for any */
	bool reply;                  /* `source` is that of the replies */
	bool udp;                    /* needs a family */
	bool unanswered;
};

static void filter_add(struct nl_batch *b, const struct filter *f)
{
	if (f->unanswered) {
		nl_attr_u32(b, CTA_STATUS, 0);
		nl_attr_u32(b, CTA_STATUS_MASK, htonl(IPS_SEEN_REPLY));
	}
	if (!f->source && !f->udp)
		return;
	nl_nest(b, f->reply ? CTA_TUPLE_REPLY : CTA_TUPLE_ORIG);
	if (f->source) {
		nl_nest(b, CTA_TUPLE_IP);
		nl_attr_ip(b, CTA_IP_V4_SRC, f->source);
		nl_unnest(b);
	}
	if (f->udp) {
		nl_nest(b, CTA_TUPLE_PROTO);
		nl_attr_u8(b, CTA_PROTO_NUM, IPPROTO_UDP);
		nl_unnest(b);
	}
	nl_unnest(b);
	nl_nest(b, CTA_FILTER);
	nl_attr_u32(b, f->reply ? CTA_FILTER_REPLY_FLAGS : CTA_FILTER_ORIG_FLAGS,
		    (f->source ? FILTER_IP_SRC : 0) | (f->udp ? FILTER_PROTO_NUM : 0));
	nl_unnest(b);
}

/* Returns the number of entries in this thread's namespace, or INT_MAX if it is unknown. */
static int flows_count(void)
{
	int n = sysctl_read("netfilter/nf_conntrack_count");

	return n < 0 ? INT_MAX : n;
}

static int flows_each(const struct filter *filter, bool (*fn)(void *arg, const struct flow *f),
		      void *arg, struct err *e)
{
	const struct nfgenmsg head = {.nfgen_family = filter->family, .version = NFNETLINK_V0};
	struct walk w = {.fn = fn, .arg = arg, .gone = NL_BATCH_INIT};
	auto_close int fd = -1, delete_fd = -1;
	auto_batch request = NL_BATCH_INIT;
	int rc = nl_open(-1, NETLINK_NETFILTER, &fd, e);

	if (rc == 0)
		rc = nl_open(-1, NETLINK_NETFILTER, &delete_fd, e);
	if (rc < 0)
		return rc;
	w.fd = delete_fd;
	nl_begin(&request, "list connection tracking entries", 0, MESSAGE(IPCTNL_MSG_CT_GET), 0,
		 &head, sizeof head);
	filter_add(&request, filter);
	nl_end(&request);
	rc = nl_dump(fd, &request, flow_seen, &w, e);
	if (rc == 0)
		rc = nl_send(delete_fd, &w.gone, e);
	nl_batch_done(&w.gone);
	/* Ignore a kernel without ctnetlink, where nothing can be done. */
	return rc == -EINVAL || rc == -EOPNOTSUPP || rc == -EPROTONOSUPPORT ? 0 : rc;
}

int conntrack_each(bool (*fn)(void *arg, const struct flow *f), void *arg, struct err *e)
{
	return flows_count() ? flows_each(&(struct filter){.family = AF_UNSPEC}, fn, arg, e) : 0;
}

int conntrack_each_movable(const bool udp[2], bool (*fn)(void *arg, const struct flow *f),
			   void *arg, struct err *e)
{
	int rc;

	if (flows_count() <= FEW_FLOWS)
		return conntrack_each(fn, arg, e);
	rc = flows_each(&(struct filter){.unanswered = true}, fn, arg, e);
	for (int v6 = 0; v6 < 2 && rc == 0; v6++)
		if (udp[v6])
			rc = flows_each(
				&(struct filter){.family = v6 ? AF_INET6 : AF_INET, .udp = true},
				fn, arg, e);
	return rc;
}

struct addresses {
	const struct net_ip *v; /* sorted */
	size_t n;
};

static int address_order(const void *a, const void *b)
{
	return net_ip_compare(a, b);
}

static bool is_of_addresses(void *arg, const struct flow *f)
{
	const struct addresses *ips = arg;

	return flow_is_movable(f) &&
	       (bsearch(&f->from, ips->v, ips->n, sizeof *ips->v, address_order) ||
		bsearch(&f->end, ips->v, ips->n, sizeof *ips->v, address_order));
}

/*
 * The kernel can select the flows of one IPv4 address, which is cheapest on a host with many UDP
 * flows. Its filter cannot be relied on to compare IPv6 addresses correctly.
 */
int conntrack_forget_addresses(const struct net_ip *ips, size_t n, struct err *e)
{
	auto_free struct net_ip *sorted = xcalloc(n + 1, sizeof *sorted);
	struct addresses all = {sorted, n};
	bool families[2] = {false, false};
	int rc = 0;

	for (size_t i = 0; i < n; i++) {
		sorted[i] = ips[i];
		families[ips[i].family == AF_INET6] = true;
	}
	qsort(sorted, n, sizeof *sorted, address_order);
	if (n > 1 || families[1] || flows_count() <= FEW_FLOWS)
		return conntrack_each_movable(families, is_of_addresses, &all, e);
	for (int reply = 0; n && reply < 2 && rc == 0; reply++)
		rc = flows_each(&(struct filter){.family = AF_INET, .source = ips, .reply = reply},
				is_of_addresses, &all, e);
	return rc;
}

static int host_port_order(const void *a, const void *b)
{
	return ((const struct net_port *)a)->host_port - ((const struct net_port *)b)->host_port;
}

struct port_lookup port_lookup_of(const struct net_port *v, size_t n)
{
	struct port_lookup l = {.v = xcalloc(n + 1, sizeof *v)};

	for (size_t i = 0; i < n; i++)
		if (v[i].host_port)
			l.v[l.n++] = v[i];
	qsort(l.v, l.n, sizeof *v, host_port_order);
	return l;
}

const struct net_port *port_lookup_next(const struct port_lookup *l, const struct flow *f,
					const struct net_port *after)
{
	size_t at = after ? (size_t)(after - l->v) + 1 : 0, end = l->n;

	while (at < end) {
		size_t middle = at + (end - at) / 2;

		if (l->v[middle].host_port < f->port)
			at = middle + 1;
		else
			end = middle;
	}
	for (; at < l->n && l->v[at].host_port == f->port; at++)
		if (l->v[at].protocol == f->protocol)
			return &l->v[at];
	return NULL;
}

struct ports {
	struct port_lookup lookup;
	struct local_prefixes own;
};

static bool is_to_port(void *arg, const struct flow *f)
{
	const struct net_ip any = {.family = f->original_dst.family};
	const struct ports *ports = arg;
	const struct net_port *p = NULL;

	while (f->protocol == NET_PORT_UDP && (p = port_lookup_next(&ports->lookup, f, p))) {
		if (!p->host_ip.family || net_ip_equal(&p->host_ip, &any) ||
		    net_ip_equal(&p->host_ip, &f->original_dst))
			/* Skip flows to the same port on another host. */
			return !net_ip_equal(&f->original_dst, &f->end) ||
			       net_ip_is_loopback(&f->original_dst) ||
			       local_prefixes_have(&ports->own, &f->original_dst);
	}
	return false;
}

int conntrack_forget(const struct net_port *v, size_t n, struct err *e)
{
	struct ports ports = {0};
	bool udp = false;
	int rc;

	for (size_t i = 0; i < n; i++)
		udp |= v[i].protocol == NET_PORT_UDP;
	if (!udp)
		return 0;
	ports.lookup = port_lookup_of(v, n);
	rc = local_prefixes_list(&ports.own, e);
	if (rc == 0)
		rc = conntrack_each(is_to_port, &ports, e);
	free(ports.lookup.v);
	free(ports.own.v);
	return rc;
}
