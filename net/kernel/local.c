/*
 * Reads the host's addresses and routes, as declared in probe.h.
 *
 * The results are used to choose address pools, MTUs and the address to advertise.
 */
#include <linux/rtnetlink.h>
#include <stdio.h>
#include <string.h>

#include "base/buf.h"
#include "base/limits/network/network.h"
#include "base/limits/network/routes.h"
#include "base/table/table.h"
#include "net/kernel/link.h"
#include "net/kernel/netns.h"
#include "net/kernel/probe.h"

struct local_addr {
	int index;
	struct net_prefix p;
	uint8_t scope;
	uint32_t flags;
};

struct local_route {
	int index; /* outgoing link; 0: multipath or none */
	struct net_prefix to;
	uint32_t priority;
	bool in_main; /* the table */
};

struct local {
	LIST_OF(struct local_addr) addrs;
	LIST_OF(struct link) links; /* sorted by index */
};

static void local_done(struct local *l)
{
	free(l->addrs.v);
	free(l->links.v);
}

#define auto_local CLEANUP(local_done) struct local

static int take_link(void *arg, const struct link *link)
{
	struct local *l = arg;

	if (link == NULL)
		l->links.n = 0;
	else if (l->links.n == LIMIT_HOST_DEVICES)
		return -E2BIG;
	else
		*LIST_ADD(&l->links) = *link;
	return 0;
}

static int take_addr(void *arg, const struct nlmsghdr *m)
{
	struct local *l = arg;
	const struct nlattr *a[IFA_MAX + 1];
	const struct ifaddrmsg *ifa = nl_message(m, RTM_NEWADDR, sizeof *ifa, a, IFA_MAX);
	struct local_addr addr = {0};

	if (m == NULL)
		l->addrs.n = 0;
	if (!ifa)
		return 0;
	addr.index = (int)ifa->ifa_index;
	addr.p.ip = nl_ip(a[IFA_LOCAL] != NULL ? a[IFA_LOCAL] : a[IFA_ADDRESS]);
	addr.p.len = ifa->ifa_prefixlen;
	addr.scope = ifa->ifa_scope;
	addr.flags = a[IFA_FLAGS] != NULL ? nl_u32(a[IFA_FLAGS]) : ifa->ifa_flags;
	if (addr.p.ip.family == 0)
		return 0;
	if (l->addrs.n == LIMIT_HOST_DEVICES)
		return -E2BIG;
	*LIST_ADD(&l->addrs) = addr;
	return 0;
}

/* A blackhole, unreachable or prohibit route also makes its subnet unavailable for a pool. */
static bool is_taken(const struct rtmsg *rt)
{
	return rt->rtm_type == RTN_UNICAST || rt->rtm_type == RTN_BLACKHOLE ||
	       rt->rtm_type == RTN_UNREACHABLE || rt->rtm_type == RTN_PROHIBIT;
}

/*
 * Routes are streamed, because a router may have a million. `take` gets NULL if the dump restarts.
 */
struct route_reader {
	void (*take)(void *arg, const struct local_route *r);
	void *arg;
	bool local; /* also pass the routes to the host's own addresses */
};

static int take_route(void *arg, const struct nlmsghdr *m)
{
	const struct route_reader *reader = arg;
	const struct nlattr *a[RTA_MAX + 1];
	const struct rtmsg *rt = nl_message(m, RTM_NEWROUTE, sizeof *rt, a, RTA_MAX);
	struct local_route r = {0};

	if (m == NULL)
		reader->take(reader->arg, NULL);
	if (!rt || !(is_taken(rt) || (reader->local && rt->rtm_type == RTN_LOCAL)) ||
	    (rt->rtm_flags & RTM_F_CLONED) || net_ip_size(rt->rtm_family) == 0)
		return 0;
	r.index = (int)nl_u32(a[RTA_OIF]);
	r.to.ip = nl_ip(a[RTA_DST]);
	r.to.ip.family = rt->rtm_family;
	r.to.len = rt->rtm_dst_len;
	r.priority = nl_u32(a[RTA_PRIORITY]);
	r.in_main = rt->rtm_table == RT_TABLE_MAIN;
	reader->take(reader->arg, &r);
	return 0;
}

static int read_addrs(int nl, struct local *l, struct err *e)
{
	struct ifaddrmsg ifa = {0};
	auto_batch b = NL_BATCH_INIT;
	int rc;

	nl_begin(&b, "list the host's addresses", 0, RTM_GETADDR, 0, &ifa, sizeof(ifa));
	nl_end(&b);
	rc = nl_dump(nl, &b, take_addr, l, e);
	if (rc == -E2BIG)
		return err_set(e, rc, "this host has more than %d IP addresses: remove some",
			       LIMIT_HOST_DEVICES);
	return rc;
}

static int read_routes(const struct net_host *h, struct route_reader reader, struct err *e)
{
	struct rtmsg rt = {0};
	auto_close int nl = -1;
	auto_batch b = NL_BATCH_INIT;
	int rc = nl_open(h->netns_fd, NETLINK_ROUTE, &nl, e);

	if (rc < 0)
		return rc;
	nl_begin(&b, "list the host's routes", 0, RTM_GETROUTE, 0, &rt, sizeof(rt));
	nl_end(&b);
	return nl_dump(nl, &b, take_route, &reader, e);
}

static int link_order(const void *a, const void *b)
{
	return ((const struct link *)a)->index - ((const struct link *)b)->index;
}

static int local_read(const struct net_host *h, struct local *l, struct err *e)
{
	auto_close int nl = -1;
	int rc = nl_open(h->netns_fd, NETLINK_ROUTE, &nl, e);

	if (rc == 0)
		rc = link_each(nl, take_link, l, e);
	if (rc == -E2BIG)
		return err_set(e, rc, "this host has more than %d network interfaces: remove some",
			       LIMIT_HOST_DEVICES);
	if (rc == 0)
		rc = read_addrs(nl, l, e);
	if (l->links.n)
		qsort(l->links.v, l->links.n, sizeof *l->links.v, link_order);
	return rc;
}

int net_addresses(int netns_fd, struct net_ips *ret, struct err *e)
{
	auto_close int nl = -1;
	auto_local l = {0};
	int rc = nl_open(netns_fd, NETLINK_ROUTE, &nl, e);

	if (rc == 0)
		rc = read_addrs(nl, &l, e);
	if (rc < 0)
		return rc;
	ret->v = xcalloc(l.addrs.n + 1, sizeof *ret->v);
	for (ret->n = 0; ret->n < l.addrs.n; ret->n++)
		ret->v[ret->n] = l.addrs.v[ret->n].p.ip;
	return 0;
}

/* No packet arrives through the loopback or a dummy link, so their addresses serve all links. */
static bool receives(const struct link *l)
{
	return !(l->flags & IFF_LOOPBACK) && strcmp(l->kind, "dummy") != 0 &&
	       link_name_check(l->name, NULL) == 0;
}

int net_link_addresses(struct net_link_addresses *ret, struct err *e)
{
	auto_close int nl = -1;
	auto_local l = {0};
	struct link link = {0};
	int rc = nl_open(-1, NETLINK_ROUTE, &nl, e);

	if (rc == 0)
		rc = read_addrs(nl, &l, e);
	LIST_EACH (a, &l.addrs) {
		struct net_link_address found = {.ip = a->p.ip, .index = a->index};

		if ((link.index != a->index && link_get_index(nl, a->index, &link, NULL) < 0) ||
		    !receives(&link))
			continue;
		memcpy(found.device, link.name, sizeof found.device);
		*LIST_ADD(ret) = found;
	}
	return rc;
}

bool net_is_crowded(void)
{
	int most = sysctl_read("netfilter/nf_conntrack_max");

	return most > 0 && sysctl_read("netfilter/nf_conntrack_count") >= most - most / 10;
}

bool net_has_ipv6(void)
{
	return sysctl_read("ipv6/conf/all/forwarding") >= 0;
}

static const struct link *link_of(const struct local *l, int index)
{
	const struct link key = {.index = index};

	return l->links.n ? bsearch(&key, l->links.v, l->links.n, sizeof key, link_order) : NULL;
}

/* The private address ranges, from which pools are usually allocated. */
static const struct net_prefix private_ranges[] = {
	{{AF_INET, {10}}, 8},
	{{AF_INET, {172, 16}}, 12},
	{{AF_INET, {192, 168}}, 16},
	{{AF_INET6, {0xfc}}, 7},
};

struct subnets {
	const struct net_host *host;
	const struct local *local;
	LIST_OF(struct net_prefix) list;
	/* count per private range; the last: all others */
	size_t routes[ARRAY_LEN(private_ranges) + 1];
};

static bool subnet_counts(const struct subnets *s, const struct net_prefix *p, int index)
{
	const struct link *link = link_of(s->local, index);

	if (net_ip_is_link_local(&p->ip))
		return false;
	return link == NULL || (!(link->flags & IFF_LOOPBACK) &&
				link_alias_id(s->host, "bridge", link->alias) == NULL);
}

static void subnets_take_route(void *arg, const struct local_route *r)
{
	struct subnets *s = arg;
	size_t range = 0, before;

	if (r == NULL) {
		s->list.n = 0;
		memset(s->routes, 0, sizeof s->routes);
		return;
	}
	if (r->to.len == 0 || !subnet_counts(s, &r->to, r->index))
		return;
	while (range < ARRAY_LEN(private_ranges) &&
	       !net_prefix_contains(&private_ranges[range], &r->to.ip))
		range++;
	before = s->routes[range]++;
	if (before < LIMIT_HOST_ROUTES)
		*LIST_ADD(&s->list) = net_prefix_subnet(&r->to);
	else if (before == LIMIT_HOST_ROUTES && range < ARRAY_LEN(private_ranges))
		*LIST_ADD(&s->list) = private_ranges[range];
}

static int subnet_order(const void *pa, const void *pb)
{
	const struct net_prefix *a = pa, *b = pb;
	int order = net_ip_compare(&a->ip, &b->ip);

	return order ? order : a->len - b->len;
}

/* Sorts the subnets, removes duplicates and returns the new count. */
static size_t subnets_unique(struct net_prefix *v, size_t n)
{
	size_t left = 0;

	if (n)
		qsort(v, n, sizeof *v, subnet_order);
	for (size_t i = 0; i < n; i++)
		if (left == 0 || subnet_order(&v[left - 1], &v[i]) != 0)
			v[left++] = v[i];
	return left;
}

int net_host_subnets(const struct net_host *h, struct net_prefix **ret, size_t *ret_n,
		     struct err *e)
{
	auto_local l = {0};
	struct subnets s = {.host = h, .local = &l};
	int rc = net_host_check(h, e);

	if (rc == 0)
		rc = local_read(h, &l, e);
	if (rc == 0)
		rc = read_routes(h, (struct route_reader){.take = subnets_take_route, .arg = &s},
				 e);
	if (rc < 0) {
		free(s.list.v);
		return rc;
	}
	for (size_t i = 0; i < l.addrs.n; i++)
		if (subnet_counts(&s, &l.addrs.v[i].p, l.addrs.v[i].index))
			*LIST_ADD(&s.list) = net_prefix_subnet(&l.addrs.v[i].p);
	*ret_n = subnets_unique(s.list.v, s.list.n);
	*ret = s.list.v;
	return 0;
}

/* Widens the subnets to at most `len` bits, removes duplicates and returns the new count. */
static size_t subnets_widen(struct net_prefix *v, size_t n, uint8_t len)
{
	for (size_t i = 0; i < n; i++)
		v[i] = net_prefix_subnet(&(struct net_prefix){v[i].ip, MIN_OF(v[i].len, len)});
	return subnets_unique(v, n);
}

/* Appends the family's subnets to `ret`, and widens them until they are few enough. */
static void subnets_summarize(const struct subnets *s, uint8_t family, struct subnets *ret)
{
	auto_free struct net_prefix *v = xcalloc(s->list.n + 1, sizeof *v);
	uint8_t len = (uint8_t)(8 * net_ip_size(family));
	size_t n = 0;

	LIST_EACH (p, &s->list)
		if (p->ip.family == family && p->len >= LIMIT_ROUTE_BITS_MIN)
			v[n++] = *p;
	n = subnets_unique(v, n);
	while (n > LIMIT_NODE_ROUTES)
		n = subnets_widen(v, n, --len);
	for (size_t i = 0; i < n; i++)
		*LIST_ADD(&ret->list) = v[i];
}

/* This is polled, so it avoids listing the links, of which each container adds one. */
int net_routed_subnets(struct net_prefix **ret, size_t *ret_n, struct err *e)
{
	const struct net_host host = {.netns_fd = -1};
	const struct local no_links = {0};
	struct subnets all = {.host = &host, .local = &no_links}, summary = {0};
	int rc = read_routes(
		&host,
		(struct route_reader){.take = subnets_take_route, .arg = &all, .local = true}, e);

	if (rc == 0) {
		subnets_summarize(&all, AF_INET, &summary);
		subnets_summarize(&all, AF_INET6, &summary);
		*ret = summary.list.v;
		*ret_n = summary.list.n;
	}
	free(all.list.v);
	return rc;
}

static void foreign_add(struct net_foreigns *all, const struct link *link, struct net_ip ip)
{
	if (link == NULL || !link_is_foreign_bridge(link))
		return;
	memcpy(all->v[all->n].bridge, link->name, NET_IFNAME_MAX);
	all->v[all->n++].ip = ip;
}

int net_foreign_bridges(const struct net_host *h, struct net_foreigns *ret, struct err *e)
{
	auto_local l = {0};
	int rc = local_read(h, &l, e);

	if (rc < 0)
		return rc;
	*ret = (struct net_foreigns){xcalloc(l.links.n + l.addrs.n + 1, sizeof *ret->v), 0};
	for (size_t i = 0; i < l.links.n; i++)
		foreign_add(ret, &l.links.v[i], (struct net_ip){0});
	for (size_t i = 0; i < l.addrs.n; i++)
		foreign_add(ret, link_of(&l, l.addrs.v[i].index), l.addrs.v[i].p.ip);
	return 0;
}

/* Skips the routing mesh and VPNs, which have default routes in tables of their own. */
static void default_take_route(void *arg, const struct local_route *r)
{
	struct local_route *best = arg;

	if (r == NULL)
		best->index = 0;
	else if (r->in_main && r->to.len == 0 && r->index != 0 &&
		 (best->index == 0 || r->to.ip.family < best->to.ip.family ||
		  (r->to.ip.family == best->to.ip.family && r->priority < best->priority)))
		*best = *r;
}

/*
 * Returns the link index of the default route with the lowest metric, preferring IPv4. Returns 0 if
 * there is none, or -errno.
 */
static int default_index(const struct net_host *h, struct err *e)
{
	struct local_route best = {0};
	int rc = read_routes(h, (struct route_reader){.take = default_take_route, .arg = &best}, e);

	return rc < 0 ? rc : best.index;
}

int net_uplink_mtu(const struct net_host *h, const struct net_ip *ip, unsigned *ret, struct err *e)
{
	auto_close int nl = -1;
	auto_local l = {0};
	struct link link;
	char text[NET_IP_TEXT];
	int index = 0, rc = net_host_check(h, e);

	/* This is polled, so it avoids listing the links, of which each container adds one. */
	if (rc == 0)
		rc = nl_open(h->netns_fd, NETLINK_ROUTE, &nl, e);
	if (rc == 0)
		rc = read_addrs(nl, &l, e);
	if (rc < 0)
		return rc;
	for (size_t i = 0; i < l.addrs.n && ip->family != 0 && index == 0; i++)
		if (net_ip_equal(&l.addrs.v[i].p.ip, ip))
			index = l.addrs.v[i].index;
	if (ip->family == 0)
		index = default_index(h, e);
	if (index < 0)
		return index;
	rc = index ? link_get_index(nl, index, &link, e) : -ENODEV;
	if (rc == -ENODEV && ip->family != 0)
		return err_set(e, -EADDRNOTAVAIL, "%s is not an address of this host",
			       net_ip_format(ip, text));
	if (rc == -ENODEV)
		return err_set(e, -EADDRNOTAVAIL, "this host has no default route");
	if (rc == 0)
		*ret = link.mtu;
	return rc;
}

int net_uplink_name(const struct net_host *h, char ret[NET_IFNAME_MAX], struct err *e)
{
	auto_local l = {0};
	const struct link *link;
	int rc = local_read(h, &l, e);

	if (rc == 0)
		rc = default_index(h, e);
	link = rc > 0 ? link_of(&l, rc) : NULL;
	(void)snprintf(ret, NET_IFNAME_MAX, "%s", link ? link->name : "");
	return MIN_OF(rc, 0);
}

static bool usable(const struct local_addr *a)
{
	return a->scope == RT_SCOPE_UNIVERSE && !net_ip_is_loopback(&a->p.ip) &&
	       !(a->flags & (IFA_F_TENTATIVE | IFA_F_DEPRECATED | IFA_F_DADFAILED));
}

/* Returns whether the link serves containers, and so does not lead to other hosts. */
static bool is_for_containers(const struct link *link)
{
	return strncmp(link->alias, "shoal:", 6) == 0 || strcmp(link->name, "docker0") == 0 ||
	       strcmp(link->name, "docker_gwbridge") == 0 ||
	       (strcmp(link->kind, "bridge") == 0 && strncmp(link->name, "br-", 3) == 0);
}

int net_external_addresses(struct net_link_addresses *ret, char ret_uplink[NET_IFNAME_MAX],
			   struct err *e)
{
	struct local_route uplink = {0};
	auto_close int nl = -1;
	auto_local l = {0};
	struct link link = {0};
	int rc = read_routes(&(struct net_host){.netns_fd = -1},
			     (struct route_reader){.take = default_take_route, .arg = &uplink}, e);

	*ret_uplink = '\0';
	if (rc == 0)
		rc = nl_open(-1, NETLINK_ROUTE, &nl, e);
	if (rc == 0)
		rc = read_addrs(nl, &l, e);
	LIST_EACH (a, &l.addrs) {
		struct net_link_address found = {.ip = a->p.ip, .index = a->index};

		if (a->scope != RT_SCOPE_UNIVERSE ||
		    (link.index != a->index && link_get_index(nl, a->index, &link, NULL) < 0) ||
		    !receives(&link) || (a->index != uplink.index && is_for_containers(&link)))
			continue;
		memcpy(found.device, link.name, sizeof found.device);
		if (a->index == uplink.index)
			memcpy(ret_uplink, link.name, NET_IFNAME_MAX);
		*LIST_ADD(ret) = found;
	}
	return rc;
}

/*
 * Picks the only usable address of `only`, or of the whole host if that is NULL, preferring IPv4.
 * If there are several, the error message lists them.
 */
static int choose(const struct local *l, const struct link *only, const char *flag,
		  struct net_ip *ret, struct err *e)
{
	bool loopback = only != NULL && (only->flags & IFF_LOOPBACK);

	/* An address that was added to the loopback interface, as on routers, comes first. */
	for (size_t i = 0; loopback && i < l->addrs.n; i++)
		loopback = l->addrs.v[i].index != only->index || !usable(&l->addrs.v[i]);
	for (int family = AF_INET;; family = AF_INET6) {
		auto_buf list = BUF_INIT(ERR_MSG_MAX / 2);
		const struct local_addr *found = NULL;
		int count = 0;

		for (size_t i = 0; i < l->addrs.n; i++) {
			const struct local_addr *a = &l->addrs.v[i];
			const struct link *link = link_of(l, a->index);
			char text[NET_IP_TEXT];

			if (a->p.ip.family != family || link == NULL || !(link->flags & IFF_UP) ||
			    !(usable(a) || (loopback && net_ip_is_loopback(&a->p.ip))) ||
			    (only != NULL && link != only) ||
			    (only == NULL && is_for_containers(link)))
				continue;
			buf_addf(&list, "%s%s on %s", count++ > 0 ? ", " : "",
				 net_ip_format(&a->p.ip, text), link->name);
			found = a;
		}
		if (count == 1)
			*ret = found->p.ip;
		if (count == 1)
			return 0;
		if (count > 1)
			return err_set(e, -ENOTUNIQ,
				       "could not choose an IP address to advertise since %s has "
				       "multiple addresses (%s) - specify one with %s",
				       only != NULL ? only->name : "this system", buf_text(&list),
				       flag);
		if (family == AF_INET6)
			return err_set(e, -EADDRNOTAVAIL,
				       "could not find an IP address to advertise on %s - specify "
				       "one with %s",
				       only != NULL ? only->name : "this system", flag);
	}
}

int net_local_address(const struct net_host *h, const char *text, const char *flag,
		      struct net_ip *ret, struct err *e)
{
	auto_local l = {0};
	struct net_ip ip;
	int rc = net_host_check(h, e);

	if (rc < 0)
		return rc;
	if (text != NULL && text[0] != '\0' && net_ip_parse(text, &ip) == 0) {
		*ret = ip;
		return 0;
	}
	rc = local_read(h, &l, e);
	if (rc < 0)
		return rc;
	if (text == NULL || text[0] == '\0')
		return choose(&l, NULL, flag, ret, e);
	for (size_t i = 0; i < l.links.n; i++)
		if (strcmp(l.links.v[i].name, text) == 0)
			return choose(&l, &l.links.v[i], flag, ret, e);
	return err_set(e, -EINVAL, "%s: \"%s\" is neither an address nor an interface of this host",
		       flag, text);
}
