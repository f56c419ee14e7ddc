/*
 * Tests whether a route exists, as declared in drift.h.
 *
 * The kernel walks a whole table for a dump, even a filtered one, and the main table of a BGP
 * router has a million routes. So a route look-up is tried first. It can miss a route that exists,
 * because policy rules and more specific routes apply to it, and only then is the table dumped.
 */
#include <linux/rtnetlink.h>

#include "net/kernel/drift.h"

struct route_search {
	uint32_t table;
	int index;
	struct net_prefix to;
	bool found;
};

static int route_take(void *arg, const struct nlmsghdr *m)
{
	const struct nlattr *a[RTA_MAX + 1];
	const struct rtmsg *rt = nl_message(m, RTM_NEWROUTE, sizeof *rt, a, RTA_MAX);
	struct route_search *s = arg;
	struct net_ip to;

	if (!rt)
		return 0;
	to = a[RTA_DST] ? nl_ip(a[RTA_DST]) : (struct net_ip){.family = rt->rtm_family};
	s->found |= nl_u32(a[RTA_TABLE]) == s->table && (int)nl_u32(a[RTA_OIF]) == s->index &&
		    rt->rtm_dst_len == s->to.len && net_ip_equal(&to, &s->to.ip);
	return 0;
}

static void route_look_up(int nl, struct route_search *s)
{
	const unsigned size = net_ip_size(s->to.ip.family);
	struct rtmsg rt = {.rtm_family = s->to.ip.family,
			   .rtm_dst_len = (uint8_t)(size * 8),
			   .rtm_flags = RTM_F_FIB_MATCH};
	struct net_ip inside = s->to.ip;
	auto_batch b = NL_BATCH_INIT;

	/* The first two addresses of a subnet often have routes in the local table. */
	if (s->to.len + 2u <= size * 8)
		inside.b[size - 1] |= 2;
	nl_begin(&b, "look up a route", 0, RTM_GETROUTE, 0, &rt, sizeof rt);
	nl_attr_ip(&b, RTA_DST, &inside);
	nl_attr_u32(&b, RTA_OIF, (uint32_t)s->index);
	nl_end(&b);
	(void)nl_get(nl, &b, route_take, s, NULL);
}

int route_exists(int nl, uint32_t table, int index, const struct net_prefix *to, struct err *e)
{
	struct route_search s = {table, index, net_prefix_subnet(to), false};
	struct rtmsg rt = {.rtm_family = to->ip.family};
	auto_batch b = NL_BATCH_INIT;
	int rc;

	if (table == RT_TABLE_MAIN)
		route_look_up(nl, &s);
	if (s.found)
		return 1;
	nl_begin(&b, "list routes", 0, RTM_GETROUTE, 0, &rt, sizeof rt);
	nl_attr_u32(&b, RTA_TABLE, table);
	nl_attr_u32(&b, RTA_OIF, (uint32_t)index);
	nl_end(&b);
	rc = nl_dump(nl, &b, route_take, &s, e);
	return rc < 0 && rc != -ENOENT ? rc : s.found; /* ENOENT: the table does not exist */
}
