/*
 * Reads and replaces policy routing rules, and reads routing tables. See policy.h.
 */
#include "net/kernel/policy.h"

#include <linux/fib_rules.h>
#include <linux/rtnetlink.h>
#include <string.h>

void policy_rules_done(struct policy_rules *rules)
{
	free(rules->v);
	*rules = (struct policy_rules){0};
}

static bool has_other_selector(const struct fib_rule_hdr *head, const struct nlattr *const *a)
{
	static const int selectors[] = {FRA_OIFNAME,    FRA_TUN_ID,   FRA_L3MDEV,
					FRA_UID_RANGE,  FRA_IP_PROTO, FRA_SPORT_RANGE,
					FRA_DPORT_RANGE};
	/* The kernel reports all ones for a mask or a suppressor that was not given. */
	static const int defaults[] = {FRA_FWMASK, FRA_SUPPRESS_PREFIXLEN, FRA_SUPPRESS_IFGROUP};
	bool has = head->action != FR_ACT_TO_TBL || head->tos || (head->flags & FIB_RULE_INVERT);

	for (size_t i = 0; i < ARRAY_LEN(selectors); i++)
		has |= a[selectors[i]] != NULL;
	for (size_t i = 0; i < ARRAY_LEN(defaults); i++)
		has |= a[defaults[i]] && nl_u32(a[defaults[i]]) != UINT32_MAX;
	return has;
}

struct listing {
	uint8_t family;
	struct policy_rules *rules;
};

static int rule_take(void *arg, const struct nlmsghdr *m)
{
	const struct nlattr *a[FRA_MAX + 1];
	const struct fib_rule_hdr *head = nl_message(m, RTM_NEWRULE, sizeof *head, a, FRA_MAX);
	const struct listing *l = arg;
	struct policy_rule *rule;

	if (!m)
		l->rules->n = 0;
	if (!m || !head || head->family != l->family)
		return 0;
	rule = LIST_ADD(l->rules);
	*rule = (struct policy_rule){.family = head->family,
				     .priority = nl_u32(a[FRA_PRIORITY]),
				     .table = nl_u32(a[FRA_TABLE]),
				     .mark = nl_u32(a[FRA_FWMARK]),
				     .from = {nl_ip(a[FRA_SRC]), head->src_len},
				     .to = {nl_ip(a[FRA_DST]), head->dst_len},
				     .other = has_other_selector(head, a)};
	rule->skips_default = a[FRA_SUPPRESS_PREFIXLEN] && nl_u32(a[FRA_SUPPRESS_PREFIXLEN]) == 0;
	nl_str(a[FRA_IIFNAME], rule->iif, sizeof rule->iif);
	if (m->nlmsg_len - NLMSG_HDRLEN > sizeof rule->raw)
		return -EMSGSIZE;
	rule->raw_len = m->nlmsg_len - NLMSG_HDRLEN;
	memcpy(rule->raw, head, rule->raw_len);
	return 0;
}

int policy_list(int nl, uint8_t family, struct policy_rules *ret, struct err *e)
{
	const struct fib_rule_hdr head = {.family = family};
	auto_batch b = NL_BATCH_INIT;
	int rc;

	nl_begin(&b, "list the routing policy", 0, RTM_GETRULE, 0, &head, sizeof head);
	nl_end(&b);
	rc = nl_dump(nl, &b, rule_take, &(struct listing){family, ret}, e);
	return rc == -EAFNOSUPPORT || rc == -EOPNOTSUPP ? 0 : rc;
}

static bool prefix_equal(const struct net_prefix *a, const struct net_prefix *b)
{
	return a->len == b->len && (!a->len || net_ip_equal(&a->ip, &b->ip));
}

bool policy_equal(const struct policy_rules *a, const struct policy_rules *b)
{
	for (size_t i = 0; i < a->n && i < b->n; i++) {
		const struct policy_rule *x = &a->v[i], *y = &b->v[i];

		if (x->priority != y->priority || x->table != y->table || x->mark != y->mark ||
		    x->other != y->other || x->skips_default != y->skips_default ||
		    strcmp(x->iif, y->iif) != 0 || !prefix_equal(&x->from, &y->from) ||
		    !prefix_equal(&x->to, &y->to))
			return false;
	}
	return a->n == b->n;
}

static void rule_describe(struct nl_batch *b, const struct policy_rule *rule)
{
	nl_attr_u32(b, FRA_PRIORITY, rule->priority);
	nl_attr_u32(b, FRA_TABLE, rule->table);
	/* Claim to be the kernel, so that systemd-networkd does not remove the rule as foreign. */
	nl_attr_u8(b, FRA_PROTOCOL, RTPROT_KERNEL);
	if (rule->mark)
		nl_attr_u32(b, FRA_FWMARK, rule->mark);
	if (rule->from.len)
		nl_attr_ip(b, FRA_SRC, &rule->from.ip);
	if (rule->to.len)
		nl_attr_ip(b, FRA_DST, &rule->to.ip);
	if (*rule->iif)
		nl_attr_str(b, FRA_IIFNAME, rule->iif);
}

static int rule_send(int nl, struct nl_batch *b, const struct policy_rule *rule, bool add,
		     struct err *e)
{
	const struct fib_rule_hdr head = {.family = rule->family,
					  .src_len = rule->from.len,
					  .dst_len = rule->to.len,
					  .action = FR_ACT_TO_TBL};

	nl_begin(b, "change the routing policy", add ? 0 : ENOENT, add ? RTM_NEWRULE : RTM_DELRULE,
		 add ? NLM_F_CREATE : 0, rule->raw_len ? (const void *)rule->raw : &head,
		 rule->raw_len ? rule->raw_len : sizeof head);
	if (!rule->raw_len)
		rule_describe(b, rule);
	else if (!rule->priority) /* the kernel omits 0, but would choose another without it */
		nl_attr_u32(b, FRA_PRIORITY, 0);
	nl_end(b);
	return nl_send_if_full(nl, b, e);
}

static int rules_send(int nl, const struct policy_rules *rules, bool add, struct err *e)
{
	auto_batch b = NL_BATCH_INIT;
	int rc = 0;

	for (size_t i = 0; i < rules->n && rc == 0; i++)
		rc = rule_send(nl, &b, &rules->v[i], add, e);
	return rc < 0 ? rc : nl_send(nl, &b, e);
}

int policy_replace(int nl, const struct policy_rules *was, const struct policy_rules *is,
		   struct err *e)
{
	int rc = rules_send(nl, is, true, e);

	return rc < 0 ? rc : rules_send(nl, was, false, e);
}

struct walk {
	uint32_t table;
	void (*fn)(void *arg, const struct table_route *r);
	void *arg;
};

static void hops_take(const struct walk *w, const struct nlattr *hops, struct table_route *r)
{
	struct rtnexthop hop;

	for (size_t at = 0; at + sizeof hop <= nl_len(hops); at += RTNH_ALIGN(hop.rtnh_len)) {
		memcpy(&hop, (const char *)nl_data(hops) + at, sizeof hop);
		if (hop.rtnh_len < sizeof hop)
			return;
		r->index = hop.rtnh_ifindex;
		w->fn(w->arg, r);
	}
}

static int table_route_take(void *arg, const struct nlmsghdr *m)
{
	const struct nlattr *a[RTA_MAX + 1];
	const struct rtmsg *head = nl_message(m, RTM_NEWROUTE, sizeof *head, a, RTA_MAX);
	const struct walk *w = arg;
	struct table_route r;

	if (!head || nl_u32(a[RTA_TABLE]) != w->table || !net_ip_size(head->rtm_family))
		return 0;
	r = (struct table_route){
		head->rtm_type, {nl_ip(a[RTA_DST]), head->rtm_dst_len}, (int)nl_u32(a[RTA_OIF])};
	r.to.ip.family = head->rtm_family;
	if (a[RTA_MULTIPATH])
		hops_take(w, a[RTA_MULTIPATH], &r);
	else
		w->fn(w->arg, &r);
	return 0;
}

int table_routes_each(int nl, uint8_t family, uint32_t table,
		      void (*fn)(void *arg, const struct table_route *r), void *arg, struct err *e)
{
	const struct rtmsg head = {.rtm_family = family};
	auto_batch b = NL_BATCH_INIT;
	int rc;

	nl_begin(&b, "list a routing table", 0, RTM_GETROUTE, 0, &head, sizeof head);
	nl_attr_u32(&b, RTA_TABLE, table);
	nl_end(&b);
	rc = nl_dump(nl, &b, table_route_take, &(struct walk){table, fn, arg}, e);
	return rc == -ENOENT ? 0 : rc; /* the table does not exist */
}

static void local_take(void *arg, const struct table_route *r)
{
	struct local_prefixes *all = arg;

	if (r->type == RTN_LOCAL)
		*LIST_ADD(all) = r->to;
}

int local_prefixes_list(struct local_prefixes *ret, struct err *e)
{
	auto_close int nl = -1;
	int rc = nl_open(-1, NETLINK_ROUTE, &nl, e);

	return rc < 0 ? rc : table_routes_each(nl, AF_UNSPEC, RT_TABLE_LOCAL, local_take, ret, e);
}

bool local_prefixes_have(const struct local_prefixes *all, const struct net_ip *ip)
{
	LIST_EACH (p, all)
		if (net_prefix_contains(p, ip))
			return true;
	return false;
}
